import { randomBytes } from "node:crypto";
import { close, closeSync, constants, fsync, open, openSync, read, readSync, write } from "node:fs";
import { mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { lockDirectory } from "./directory-lock.ts";

const openFile = promisify(open);
const closeFile = promisify(close);
const readAt = promisify(read);
const writeAt = promisify(write);
const syncFile = promisify(fsync);

/**
 * The file system operations that the Raft log needs. The daemon uses {@link nodeDisk}. The
 * simulator's implementation loses writes that were not made durable.
 */
export type Disk = {
  /** Locks a directory exclusively until disposed. */
  lock(directory: string): Disposable;
  /** Durably creates a directory and its missing parents. */
  makeDirectory(directory: string): Promise<void>;
  list(directory: string): Promise<readonly string[]>;
  sizeOf(path: string): Promise<number>;
  /**
   * - `read`: an existing file.
   * - `durable`: an existing file with O_DSYNC, which saves a thread pool hop per write.
   * - `durable_new`: the same for a file that must not exist yet.
   * - `new`: an empty file for writing, whose data is durable only after `sync`.
   */
  open(path: string, mode: "read" | "durable" | "durable_new" | "new"): number;
  close(descriptor: number): void;
  /** Returns the number of bytes read, or 0 at the end of the file. */
  read(descriptor: number, target: Uint8Array, offset: number): Promise<number>;
  readNow(descriptor: number, target: Uint8Array, offset: number): number;
  /** Returns the number of bytes written, which may be fewer than requested. */
  write(descriptor: number, data: Uint8Array, offset: number): Promise<number>;
  sync(descriptor: number): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  /** Succeeds if the file does not exist. */
  remove(path: string): Promise<void>;
  /** Makes creations, renames and removals in a directory durable. */
  syncDirectory(directory: string): Promise<void>;
  /** Randomness for file names and nonces. */
  randomBytes(count: number): Buffer;
};

const openFlags = {
  read: constants.O_RDONLY,
  durable: constants.O_RDWR | constants.O_DSYNC,
  durable_new: constants.O_RDWR | constants.O_DSYNC | constants.O_CREAT | constants.O_EXCL,
  new: constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC,
} as const;

export const nodeDisk: Disk = {
  lock: lockDirectory,
  makeDirectory: async (directory) => {
    const firstCreated = await mkdir(directory, { recursive: true, mode: 0o700 });
    if (firstCreated !== undefined) await syncDirectory(dirname(firstCreated));
  },
  list: readdir,
  sizeOf: async (path) => (await stat(path)).size,
  open: (path, mode) => openSync(path, openFlags[mode], 0o600),
  close: closeSync,
  // Use descriptors: a FileHandle lowers the rate of small durable writes by a third.
  read: async (descriptor, target, offset) =>
    (await readAt(descriptor, target, 0, target.byteLength, offset)).bytesRead,
  readNow: (descriptor, target, offset) =>
    readSync(descriptor, target, 0, target.byteLength, offset),
  write: async (descriptor, data, offset) =>
    (await writeAt(descriptor, data, 0, data.byteLength, offset)).bytesWritten,
  sync: syncFile,
  rename,
  remove: (path) => rm(path, { force: true }),
  syncDirectory,
  randomBytes,
};

async function syncDirectory(directory: string): Promise<void> {
  const descriptor = await openFile(directory, "r");
  try {
    await syncFile(descriptor);
  } finally {
    await closeFile(descriptor);
  }
}

/** Writes all of `data` at `offset`, continuing after short writes. */
export async function writeFully(
  disk: Disk,
  descriptor: number,
  { data, offset }: { readonly data: Uint8Array; readonly offset: number },
): Promise<void> {
  let written = 0;
  while (written < data.byteLength) {
    const rest = written === 0 ? data : data.subarray(written);
    const count = await disk.write(descriptor, rest, offset + written);
    if (count === 0)
      throw new Error("The write made no progress. Check the disk of the data directory.");
    written += count;
  }
}

/** Fills `target` from `offset`, stopping at the end of the file. Returns the filled part. */
export async function readFully(
  disk: Disk,
  descriptor: number,
  { target, offset }: { readonly target: Buffer; readonly offset: number },
): Promise<Buffer> {
  let filled = 0;
  while (filled < target.byteLength) {
    const count = await disk.read(descriptor, target.subarray(filled), offset + filled);
    if (count === 0) break;
    filled += count;
  }
  return target.subarray(0, filled);
}
