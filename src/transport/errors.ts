import {
  type Abortable,
  CodedError,
  isTimeout,
  messageOf,
  type NodeId,
  raceAbort,
} from "../lib/index.ts";

/**
 * Error codes of the peer network.
 *
 * - `unreachable`: the connection failed or broke.
 * - `timed_out`: the peer did not respond in time.
 * - `refused`: the peer responded with an error, whose code is `remoteCode`.
 * - `too_large`: a body or frame exceeds its limit.
 * - `not_admitted`: the peer does not accept this node as a member.
 * - `no_quorum`: the cluster cannot commit the join now.
 * - `bad_token`: the join token is malformed, wrong, expired or used up.
 * - `removal_unconfirmed`: the join would remove a node, and the operator has not confirmed that.
 */
export type NetworkErrorCode =
  | "unreachable"
  | "timed_out"
  | "refused"
  | "too_large"
  | "not_admitted"
  | "no_quorum"
  | "bad_token"
  | "removal_unconfirmed";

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
export function toAbortError({ reason }: AbortSignal, peer: NodeId): unknown {
  return isTimeout(reason)
    ? new NetworkError(
        "timed_out",
        `Node ${peer} did not respond in time. Check its daemon and network.`,
        { cause: reason },
      )
    : reason;
}

/** Like `raceAbort`, but reports the abort through {@link toAbortError}. */
export function awaitPeer<T>(
  promise: Promise<T>,
  { signal, peer }: Abortable & { readonly peer: NodeId },
): Promise<T> {
  return raceAbort(promise, signal, () => toAbortError(signal, peer));
}

export function brokenStreamError(peer: NodeId, cause: unknown): NetworkError {
  return new NetworkError(
    "unreachable",
    `The stream with node ${peer} broke: ${messageOf(cause).replace(/\.$/, "")}. If this persists, check its daemon and network.`,
    { cause },
  );
}
