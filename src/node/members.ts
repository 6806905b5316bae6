// The members that a node connects to and gossips with.

import { Cell, type NodeId, type ReadableCell } from "../lib/index.ts";
import type { ClusterState } from "../model/state/index.ts";

export type MembersOptions = {
  readonly self: NodeId;
  /** The members at the time of this node's join. Empty for the founder. */
  readonly seeds: readonly NodeId[];
  readonly state: ReadableCell<ClusterState>;
};

/** Follows the members in the replicated state, for as long as that state exists. */
export function watchMembers(options: MembersOptions): ReadableCell<ReadonlySet<NodeId>> {
  const { state } = options;
  const members = new Cell(listMembers(options));
  let known = state.get().nodes;
  state.subscribe(() => {
    if (state.get().nodes === known) return;
    known = state.get().nodes;
    const next = listMembers(options);
    if (next.symmetricDifference(members.get()).size > 0) members.set(next);
  });
  return members;
}

/**
 * A new node replays the log from the time when the founder was alone. Until it reaches its own
 * admission, the seeds are newer than its state. Without them it would forget all its peers, and
 * then meet each again as a new member.
 */
function listMembers({ self, seeds, state }: MembersOptions): ReadonlySet<NodeId> {
  const { nodes, removedNodes } = state.get();
  if (nodes.has(self) || removedNodes.has(self)) return new Set(nodes.keys());
  return new Set([self, ...seeds, ...nodes.keys()]).difference(removedNodes);
}
