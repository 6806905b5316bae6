import type { NodeId } from "../lib/index.ts";
import { allVoters, isVoter } from "./configuration.ts";
import { type RaftState, send } from "./raft-state.ts";
import type { Leader } from "./role.ts";
import { sendAppend } from "./sending.ts";

/**
 * Starts a leadership transfer (dissertation §3.10). Proposals stop while the target catches up,
 * and then it is sent TimeoutNow. The transfer is aborted after an election timeout.
 */
export function startTransfer(state: RaftState, leader: Leader, to: NodeId): boolean {
  const isPossible = to !== state.self && isVoter(state.configurations.current, to);
  if (!isPossible || !leader.members.has(to)) return false;
  // A repeated request must not extend the deadline.
  if (leader.transfer?.to === to) return true;
  leader.transfer = { to, elapsedTicks: 0 };
  if (!finishTransfer(state, leader)) sendAppend(state, leader, to, { evenIfEmpty: true });
  return true;
}

/** Sends TimeoutNow once the target has the whole log. */
export function finishTransfer(state: RaftState, leader: Leader): boolean {
  const { transfer } = leader;
  if (transfer === undefined) return false;
  if (!isVoter(state.configurations.current, transfer.to)) return false;
  if (leader.members.get(transfer.to)?.matchIndex !== state.log.lastIndex) return false;
  send(state, transfer.to, { kind: "timeout_now", term: state.term });
  return true;
}

/** Aborts the transfer if it times out or the target is no longer a voter. */
export function tickTransfer(state: RaftState, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === undefined) return;
  transfer.elapsedTicks += 1;
  const isVoting = isVoter(state.configurations.current, transfer.to);
  if (transfer.elapsedTicks >= state.timing.electionTicks || !isVoting) leader.transfer = undefined;
}

/** Returns the active voter with the highest match index, other than this node. */
export function mostAdvancedVoter(state: RaftState, leader: Leader): NodeId | undefined {
  let best: { readonly node: NodeId; readonly matchIndex: number } | undefined;
  for (const node of allVoters(state.configurations.current)) {
    const progress = leader.members.get(node);
    if (node === state.self || progress === undefined) continue;
    if (progress.ticksSinceContact > state.timing.electionTicks) continue;
    const { matchIndex } = progress;
    if (best === undefined || matchIndex > best.matchIndex) best = { node, matchIndex };
  }
  return best?.node;
}
