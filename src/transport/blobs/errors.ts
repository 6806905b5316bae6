import { CodedError } from "../../lib/index.ts";

/**
 * - `not_found`: no machine that answers has the piece.
 * - `invalid`: bytes are not what their digest says.
 * - `too_large`: the disk has no room for them.
 * - `unreachable`: who has the piece has been silent for too long.
 * - `no_quorum`: too few voters took it.
 */
export class ContentError extends CodedError<
  "not_found" | "invalid" | "too_large" | "unreachable" | "no_quorum"
> {}
