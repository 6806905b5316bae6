import type { Actor } from "../../model/state/audit-record.ts";
import type { ActorView } from "../contract/observability/events.ts";

export function toActorView({ tokenId, tokenName, from, node, source }: Actor): ActorView {
  return {
    tokenId: tokenId ?? null,
    tokenName: tokenName ?? null,
    from: from ?? null,
    node: node || null,
    ...(source && { source }),
  };
}
