import { CodedError } from "../lib/index.ts";

/**
 * Error codes of the Raft component.
 *
 * - `has_quorum`: recovery is refused because the cluster has a quorum.
 * - `no_quorum`: there is no leader, or it could not commit in time.
 * - `not_leader`: only the leader can do this.
 * - `leadership_lost`: the leader changed before the operation finished.
 * - `configuration_pending`: the previous membership change is still in progress.
 * - `invalid_configuration`: the requested membership is invalid.
 * - `too_large`: a proposal, message or snapshot exceeds its limit.
 * - `overloaded`: too many proposals are pending.
 * - `malformed_message`: a peer's message cannot be decoded.
 * - `entries_lost`: the log lacks entries that this node has acknowledged.
 * - `storage_failed`: a disk error stopped the log.
 * - `stopped`: the log was closed.
 */
export type RaftErrorCode =
  | "no_quorum"
  | "has_quorum"
  | "not_leader"
  | "leadership_lost"
  | "configuration_pending"
  | "invalid_configuration"
  | "too_large"
  | "overloaded"
  | "malformed_message"
  | "entries_lost"
  | "storage_failed"
  | "stopped";

export class RaftError extends CodedError<RaftErrorCode> {}

export function malformedMessageError(problem: string, options?: ErrorOptions): RaftError {
  const remedy = "If this persists, check that all nodes run the same version.";
  return new RaftError("malformed_message", `Raft message rejected: ${problem} ${remedy}`, options);
}
