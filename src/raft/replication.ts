// Handles Raft's replication messages: appends, heartbeats, snapshots and their responses.

import type { NodeId } from "../lib/index.ts";
import { assert } from "../lib/index.ts";
import { advanceCommit } from "./commit.ts";
import { finishTransfer } from "./leadership-transfer.ts";
import type {
  AppendAccepted,
  AppendRejected,
  AppendRequest,
  Heartbeat,
  HeartbeatResponse,
  SnapshotRequest,
} from "./message.ts";
import { type RaftState, send, sendAfterPersist } from "./raft-state.ts";
import { advanceReads } from "./reads.ts";
import type { Leader } from "./role.ts";
import { sendAppend } from "./sending.ts";

/** Handles AppendEntries from the leader of the current term (paper §5.3). */
export function handleAppend(state: RaftState, from: NodeId, request: AppendRequest): void {
  const { log, rules, term } = state;
  const { previous, entries } = request;
  // Committed entries are final, and compacted ones cannot be compared.
  if (previous.index < log.commitIndex) {
    const settled = [previous, ...entries].filter(({ index }) => index <= log.commitIndex);
    const conflict = settled.find((id) => log.conflictsWith(id));
    assert(
      conflict === undefined,
      `entry ${conflict?.index} from ${from} conflicts with the entry committed here: this node's history has diverged ` +
        "from the cluster's, so it must join again with `skein node rejoin`",
    );
    const { commitIndex: comparedIndex, lastIndex } = log;
    const matchIndex = rules.acknowledgedIndex({ comparedIndex, lastIndex, isLate: true });
    sendAfterPersist(state, from, { kind: "append_accepted", term, matchIndex });
    return;
  }
  if (!log.matches(previous)) {
    const hint = log.lastPossibleMatch({
      index: Math.min(previous.index, log.lastIndex),
      term: previous.term,
    });
    const rejectedIndex = previous.index;
    sendAfterPersist(state, from, { kind: "append_rejected", term, rejectedIndex, hint });
    return;
  }
  const fresh = rules.newEntries(entries, (index) => log.term(index));
  log.append(fresh);
  state.configurations.append(fresh);
  const lastNewIndex = previous.index + entries.length;
  const { lastIndex } = log;
  const leaderCommitIndex = request.commitIndex;
  log.commitTo(rules.followerCommitIndex({ leaderCommitIndex, lastNewIndex, lastIndex }));
  const matchIndex = rules.acknowledgedIndex({
    comparedIndex: lastNewIndex,
    lastIndex,
    isLate: false,
  });
  sendAfterPersist(state, from, { kind: "append_accepted", term, matchIndex });
}

export function handleHeartbeat(state: RaftState, from: NodeId, heartbeat: Heartbeat): void {
  state.log.commitTo(heartbeat.commitIndex);
  const { readContext } = heartbeat;
  // The response only confirms that no newer leader is known, so it need not wait for the disk.
  send(state, from, { kind: "heartbeat_response", term: state.term, readContext });
}

/** Handles InstallSnapshot (paper §7). */
export function handleSnapshot(state: RaftState, from: NodeId, request: SnapshotRequest): void {
  const { log, term } = state;
  const { meta, data } = request;
  if (meta.index > log.commitIndex) {
    // If the log already has the entry, the snapshot only advances the commit index.
    if (log.matches(meta)) {
      log.commitTo(meta.index);
    } else {
      log.restore({ meta, data });
      state.configurations.reset(meta);
    }
  }
  sendAfterPersist(state, from, { kind: "append_accepted", term, matchIndex: log.commitIndex });
}

/** Updates a member's match index on the leader and continues replication. */
export function handleAppendAccepted(
  state: RaftState,
  leader: Leader,
  from: NodeId,
  { matchIndex }: AppendAccepted,
): void {
  const progress = leader.members.get(from);
  if (progress === undefined || matchIndex > state.log.lastIndex) return;
  progress.ticksSinceContact = 0;
  const wasPaused = progress.isPaused;
  const didAdvance = progress.acknowledge(matchIndex);
  const isProbeResponse = progress.state === "probe" && matchIndex === progress.matchIndex;
  if (!didAdvance && !isProbeResponse) return;
  // The snapshot is no longer needed once it has arrived or the log can continue without it.
  const isSnapshotNeeded =
    progress.state === "snapshot" &&
    matchIndex < progress.snapshotIndex &&
    state.log.term(matchIndex) === undefined;
  if (progress.state !== "replicate" && !isSnapshotNeeded) progress.becomeReplicate();
  const didBroadcast = advanceCommit(state, leader);
  if (state.role !== leader) return;
  if (!didBroadcast && wasPaused) sendAppend(state, leader, from, { evenIfEmpty: true });
  while (sendAppend(state, leader, from, { evenIfEmpty: false }));
  if (leader.transfer?.to === from) finishTransfer(state, leader);
}

/** Backtracks over a conflict in the member's log, a whole term at a time (paper §5.3, end). */
export function handleAppendRejected(
  state: RaftState,
  leader: Leader,
  from: NodeId,
  { rejectedIndex, hint }: AppendRejected,
): void {
  const progress = leader.members.get(from);
  if (progress === undefined) return;
  progress.ticksSinceContact = 0;
  const hintIndex = hint.term === 0 ? hint.index : state.log.lastPossibleMatch(hint).index;
  if (progress.reject({ rejectedIndex, hintIndex })) {
    sendAppend(state, leader, from, { evenIfEmpty: true });
  }
}

/** Marks the member active, confirms reads, and resends appends that may have been lost. */
export function handleHeartbeatResponse(
  state: RaftState,
  leader: Leader,
  from: NodeId,
  { readContext }: HeartbeatResponse,
): void {
  const progress = leader.members.get(from);
  if (progress === undefined) return;
  progress.ticksSinceContact = 0;
  if (progress.state !== "snapshot") progress.isPaused = false;
  if (readContext > progress.readContext && readContext <= leader.lastReadContext) {
    progress.readContext = readContext;
    advanceReads(state, leader);
  }
  if (progress.matchIndex < state.log.lastIndex) {
    sendAppend(state, leader, from, { evenIfEmpty: true });
  }
}
