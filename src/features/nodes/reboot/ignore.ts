// The blockers of a reboot that an operator may override. The CLI applies the same rule.

import type { RebootBlocker } from "../../../api/contract/cluster/reboot.ts";

/** Nodes and the quorum always count, so that two nodes are never down at once. */
export function isIgnorable({ kind }: RebootBlocker): boolean {
  return kind === "service" || kind === "volume" || kind === "address";
}

export function withoutIgnored(
  blockers: readonly RebootBlocker[],
  names: readonly string[],
): readonly RebootBlocker[] {
  return blockers.filter((blocker) => !(isIgnorable(blocker) && names.includes(blocker.name)));
}
