import { CodedError } from "../../lib/index.ts";

/**
 * A file sync error. `usage`: a local path cannot be synced. `failed`: a node cannot write the
 * files.
 */
export class FileSyncError extends CodedError<"usage" | "failed"> {}
