import { CodedError } from "../../lib/index.ts";

/**
 * A failure to store or transfer a blob.
 *
 * - `not_found`: no reachable node has the blob.
 * - `invalid`: the bytes do not match their digest.
 * - `too_large`: there is not enough disk space.
 * - `unreachable`: the node that has the blob stopped responding.
 * - `no_quorum`: too few voters stored it.
 */
export class ContentError extends CodedError<
  "not_found" | "invalid" | "too_large" | "unreachable" | "no_quorum"
> {}
