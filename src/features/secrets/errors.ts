import { CodedError } from "../../lib/index.ts";

/**
 * An error in reading a secret, config or registry credential.
 * - `not_found`: it does not exist in that version.
 * - `forbidden`: this node may not decrypt it.
 * - `no_quorum`: no voter returned its key.
 * - `invalid`: it cannot be given to a container as specified.
 */
export class SecretsError extends CodedError<"not_found" | "forbidden" | "no_quorum" | "invalid"> {}
