import { CodedError } from "../../lib/index.ts";
import { rejoinCommand } from "../../lib/rejoin-command.ts";

/**
 * Error codes of the Raft log's storage.
 *
 * - `corrupt_log`: acknowledged data is corrupt or missing. Starting could violate Raft's safety,
 *   so the node must rejoin as a new member.
 * - `directory_in_use`: another process has locked the directory.
 * - `storage_failed`: a read or write failed. It is never retried.
 * - `storage_closed`: the storage was already closed.
 */
export type StorageErrorCode =
  "corrupt_log" | "directory_in_use" | "storage_failed" | "storage_closed";

export class StorageError extends CodedError<StorageErrorCode> {}

/** Creates the error for corruption at a file offset, including the remedy. */
export function corruptLogError(
  { path, offset }: { readonly path: string; readonly offset: number },
  problem: string,
): StorageError {
  const remedy = `This node cannot recover from it. Rejoin as a new member, which keeps the volumes: ${rejoinCommand}`;
  const message = `The Raft log is corrupt: ${path} at offset ${offset}: ${problem}. ${remedy}`;
  return new StorageError("corrupt_log", message);
}
