/**
 * A Raft replicated log. `startRaft` runs one node on a durable log, a transport and a state
 * machine. `Raft` is the protocol core and does no IO. Knows nothing about containers.
 */
export type {
  Configuration,
  Entry,
  EntryId,
  HardState,
  LogStorage,
  SnapshotMeta,
} from "./log-storage.ts";
export { MemoryLogStorage } from "./memory-log-storage.ts";
export type { Message, PeerMessage } from "./message.ts";
export { chooseVoters, planVoters, type VoterCandidate } from "./plan-voters.ts";
export { type MemberProgress, Raft } from "./raft.ts";
export { RaftError } from "./raft-error.ts";
export { createPeerTransport } from "./runner/peer-transport.ts";
export { startRaft } from "./runner/raft-runner.ts";
export type {
  RaftRunner,
  RaftRunnerOptions,
  RaftStatus,
  SnapshotPolicy,
} from "./runner/runner-contract.ts";
export { minElectionTimeoutMs, type RaftTiming, raftTimings } from "./timing.ts";
export type { RaftStateMachine, RaftTransport } from "./transport.ts";
