// Sends the leader's appends, snapshots and heartbeats to the members.

import type { NodeId } from "../lib/index.ts";
import { Progress } from "./progress.ts";
import { entrySize } from "./raft-log.ts";
import { type RaftState, send } from "./raft-state.ts";
import type { Leader } from "./role.ts";

/**
 * Sends a member its missing entries, within the flow control limits. Returns whether anything was
 * sent. An empty append still carries the commit index and probes the match index.
 */
export function sendAppend(
  state: RaftState,
  leader: Leader,
  to: NodeId,
  { evenIfEmpty }: { readonly evenIfEmpty: boolean },
): boolean {
  const progress = leader.members.get(to);
  if (progress === undefined || to === state.self || progress.isPaused) return false;
  const { log, limits, term } = state;
  const previousIndex = progress.nextIndex - 1;
  const previousTerm = log.term(previousIndex);
  if (previousTerm === undefined) return sendSnapshot(state, progress, to);
  const entries = progress.isInFlightFull(limits.inFlight)
    ? []
    : log.entries({
        from: progress.nextIndex,
        to: log.lastIndex,
        maxBytes: limits.messageBytes,
      });
  if (entries.length === 0 && !evenIfEmpty) return false;
  send(state, to, {
    kind: "append_request",
    term,
    previous: { index: previousIndex, term: previousTerm },
    entries,
    commitIndex: log.commitIndex,
  });
  progress.sentCommitIndex = log.commitIndex;
  const bytes = entries.reduce((sum, entry) => sum + entrySize(entry), 0);
  progress.recordSent({ lastIndex: previousIndex + entries.length, bytes }, limits.inFlight);
  return true;
}

function sendSnapshot(state: RaftState, progress: Progress, to: NodeId): boolean {
  const meta = state.log.snapshotMeta;
  // Skip an inactive member. Its next response triggers another attempt.
  const isInactive = progress.ticksSinceContact > state.timing.electionTicks;
  if (meta === undefined || isInactive) return false;
  progress.becomeSnapshot(meta.index);
  state.outbox.sendSnapshots.push({ to, term: state.term });
  return true;
}

/** Sends an append to every member, even if empty, so that it carries the commit index. */
export function broadcastAppend(state: RaftState, leader: Leader): void {
  for (const to of [...leader.members.keys()].sort()) {
    sendAppend(state, leader, to, { evenIfEmpty: true });
  }
}

/** Sends the commit index to members that lack it, or only to those with a waiting client. */
export function announceCommit(
  state: RaftState,
  leader: Leader,
  { onlyAwaited }: { readonly onlyAwaited: boolean },
): void {
  const { commitIndex } = state.log;
  leader.isAnnouncementDue = onlyAwaited;
  for (const [to, progress] of [...leader.members].sort(byNode)) {
    const { sentCommitIndex, awaitedIndex } = progress;
    if (sentCommitIndex >= commitIndex) continue;
    if (onlyAwaited && awaitedIndex <= sentCommitIndex) continue;
    sendAppend(state, leader, to, { evenIfEmpty: true });
  }
}

export function broadcastHeartbeat(state: RaftState, leader: Leader): void {
  state.heartbeatElapsedTicks = 0;
  for (const [to, progress] of [...leader.members].sort(byNode)) {
    if (to === state.self) continue;
    const commitIndex = state.rules.heartbeatCommitIndex({
      matchIndex: progress.matchIndex,
      commitIndex: state.log.commitIndex,
    });
    progress.sentCommitIndex = Math.max(progress.sentCommitIndex, commitIndex);
    const { term } = state;
    send(state, to, { kind: "heartbeat", term, commitIndex, readContext: leader.lastReadContext });
  }
}

function byNode([left]: readonly [NodeId, Progress], [right]: readonly [NodeId, Progress]): number {
  return left < right ? -1 : 1;
}

/** Tracks the progress of `members`. Drops all other nodes unless `keepOthers` is set. */
export function trackMembers(
  state: RaftState,
  leader: Leader,
  { members, keepOthers }: { readonly members: readonly NodeId[]; readonly keepOthers: boolean },
): void {
  for (const node of members) {
    if (leader.members.has(node)) continue;
    leader.members.set(node, new Progress(state.log.lastIndex + 1));
  }
  if (keepOthers) return;
  for (const node of [...leader.members.keys()]) {
    if (node !== state.self && !members.includes(node)) leader.members.delete(node);
  }
}
