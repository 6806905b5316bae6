import { type Abortable, CodedError, isTimeout, type NodeId, raceAbort } from "../lib/index.ts";

/**
 * - `unreachable`: no connection to the peer can be made, or it broke.
 * - `timed_out`: the peer did not answer in time.
 * - `refused`: the peer answered with a failure; `remoteCode` is its code.
 * - `too_large`: a body or frame is over its limit.
 * - `not_admitted`: the peer does not take us for a member.
 * - `no_quorum`: who answers would let us in, but its cluster cannot decide now.
 * - `bad_token`: the join token is unreadable, wrong, expired or used up.
 */
export type NetworkErrorCode =
  | "unreachable"
  | "timed_out"
  | "refused"
  | "too_large"
  | "not_admitted"
  | "no_quorum"
  | "bad_token";

export class NetworkError extends CodedError<NetworkErrorCode> {
  /** With `refused`: the code that the peer's handler failed with. */
  readonly remoteCode: string | undefined;

  constructor(
    code: NetworkErrorCode,
    message: string,
    options?: ErrorOptions & { readonly remoteCode?: string },
  ) {
    super(code, message, options);
    this.remoteCode = options?.remoteCode;
  }
}

/** The error for an aborted call to `peer`: `timed_out` for a timeout, else the signal's reason. */
export function interruption({ reason }: AbortSignal, peer: NodeId): unknown {
  return isTimeout(reason)
    ? new NetworkError("timed_out", `Node ${peer} did not answer in time.`, { cause: reason })
    : reason;
}

/** Waits for a peer: `raceAbort`, with the abort reported as an {@link interruption}. */
export function orInterrupted<T>(
  promise: Promise<T>,
  { signal, peer }: Abortable & { readonly peer: NodeId },
): Promise<T> {
  return raceAbort(promise, signal, () => interruption(signal, peer));
}
