import type { Token } from "../cluster/index.ts";
import type { TokenView } from "./cluster-views.ts";
import { timeText } from "./time-text.ts";

export function tokenView(token: Token, nowMs: number): TokenView {
  const { id, role, name, namespaces, expiresAtMs, usesLeft } = token;
  const status = expiresAtMs <= nowMs ? "expired" : (usesLeft ?? 1) <= 0 ? "used_up" : "valid";
  return {
    id,
    role,
    ...(name !== undefined && { name }),
    ...(namespaces && { namespaces: [...namespaces] }),
    expiresAt: timeText(expiresAtMs),
    usesLeft: usesLeft ?? null,
    status,
  };
}
