import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { codeOf, messageOf } from "../../lib/index.ts";
import { StorageError } from "./storage-error.ts";

const lockFile = "lock";

/**
 * Locks an existing directory against other processes until disposed or until this process exits.
 *
 * Node has no file locks, so this holds an exclusive transaction on an empty SQLite database. The
 * kernel releases the lock, which avoids stale lock files and process ids that containers and
 * restarts reuse.
 * @throws StorageError `directory_in_use`.
 */
export function lockDirectory(directory: string): Disposable {
  const path = join(directory, lockFile);
  let database: DatabaseSync | undefined;
  try {
    database = new DatabaseSync(path, { timeout: 0 });
    database.exec("PRAGMA journal_mode = MEMORY");
    database.exec("BEGIN EXCLUSIVE");
  } catch (cause) {
    database?.close();
    throw toLockError(cause, directory, path);
  }
  const held = database;
  return {
    [Symbol.dispose]: () => {
      if (held.isOpen) held.close();
    },
  };
}

/** Whether any process currently holds the lock. */
export function isDirectoryInUse(directory: string): boolean {
  try {
    using _lock = lockDirectory(directory);
    return false;
  } catch (error) {
    return codeOf(error) === "directory_in_use";
  }
}

function toLockError(cause: unknown, directory: string, path: string): StorageError {
  if (codeOf(cause) === "ERR_SQLITE_ERROR" && messageOf(cause).includes("locked")) {
    return new StorageError(
      "directory_in_use",
      `Another process is using ${directory}. Stop it, or give this node its own directory (--data-dir).`,
      { cause },
    );
  }
  return new StorageError(
    "storage_failed",
    `Cannot lock ${path}: ${messageOf(cause)}. Check that the directory is writable. The file holds no data: if it is corrupt, delete it and start the node again.`,
    { cause },
  );
}
