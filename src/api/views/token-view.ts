import { formatIsoTime } from "../../lib/format-time.ts";
import type { Token } from "../../model/state/index.ts";
import type { TokenView } from "../contract/cluster/tokens.ts";

/** Builds the API view of a token, without its credential. */
export function tokenView(token: Token, nowMs: number): TokenView {
  const { id, role, name, namespaces, expiresAtMs, usesLeft } = token;
  const status = expiresAtMs <= nowMs ? "expired" : (usesLeft ?? 1) <= 0 ? "used_up" : "valid";
  return {
    id,
    role,
    ...(name !== undefined && { name }),
    ...(namespaces && { namespaces: [...namespaces] }),
    expiresAt: formatIsoTime(expiresAtMs),
    usesLeft: usesLeft ?? null,
    status,
  };
}
