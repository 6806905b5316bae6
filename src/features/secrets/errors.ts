import { CodedError } from "../../lib/index.ts";

/**
 * - `not_found`: no such value or version.
 * - `forbidden`: this machine may not open it.
 * - `no_quorum`: no voter has answered for it.
 * - `invalid`: a container cannot be given it as it is described.
 */
export class SecretsError extends CodedError<"not_found" | "forbidden" | "no_quorum" | "invalid"> {}
