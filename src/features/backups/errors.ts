import { CodedError } from "../../lib/index.ts";

/**
 * - `not_found`: the storage responded, and has no repository at that address.
 * - `conflict`: the repository is locked, or is not the expected one.
 * - `invalid`: the operator has to change the address, the secret or the host.
 */
export class BackupError extends CodedError<
  "invalid" | "not_found" | "conflict" | "timed_out" | "unreachable",
  "repository_locked" | "repository_replaced"
> {}
