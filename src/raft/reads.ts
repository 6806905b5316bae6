// Linearizable reads on the leader, using the ReadIndex protocol.

import { quorumValue } from "./quorum.ts";
import { quorumSets, type RaftState } from "./raft-state.ts";
import type { Leader } from "./role.ts";
import { broadcastHeartbeat } from "./sending.ts";

/** Maximum number of concurrent read rounds. */
export const maxPendingReads = 4_096;

/**
 * Starts a read round (dissertation §6.4): records the commit index, then has a quorum confirm
 * leadership. Contexts increase within a term, so a late response never confirms a later read.
 */
export function startRead(state: RaftState, leader: Leader): number | undefined {
  if (leader.reads.length >= maxPendingReads) return undefined;
  leader.lastReadContext += 1;
  leader.reads.push({ context: leader.lastReadContext, index: undefined });
  broadcastHeartbeat(state, leader);
  advanceReads(state, leader);
  return leader.lastReadContext;
}

/** Completes the confirmed rounds. Called after each confirmation and commit. */
export function advanceReads(state: RaftState, leader: Leader): void {
  const { log, rules, term, self } = state;
  if (leader.reads.length === 0) return;
  if (rules.mayStartRead({ committedTerm: log.term(log.commitIndex), term })) {
    for (const read of leader.reads) read.index ??= log.commitIndex;
  }
  const confirmed = quorumValue(quorumSets(state), (node) =>
    node === self ? leader.lastReadContext : (leader.members.get(node)?.readContext ?? 0),
  );
  for (let read = leader.reads[0]; read !== undefined; read = leader.reads[0]) {
    const { context, index } = read;
    if (index === undefined || !rules.mayServeRead({ context, confirmed })) return;
    state.outbox.reads.push({ context, index });
    leader.reads.shift();
  }
}
