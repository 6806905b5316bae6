/**
 * File changes that survive a power loss. A file is durable only when both its content and the
 * directory that names it are synced. Raft's storage has its own layer, which the simulator replaces.
 */
import {
  closeSync,
  constants,
  existsSync,
  fchmodSync,
  fstatSync,
  fsyncSync,
  mkdirSync,
  openSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { lstat, readdir, rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Abortable } from "../async.ts";
import { codeOf } from "../errors.ts";
import { openFile } from "./open-file.ts";

type Content = string | Uint8Array;

type WriteOptions = {
  /** Default 0600. The umask does not narrow it. */
  readonly mode?: number;
  /**
   * The directory is a user's, or other processes write the same file: the temporary name includes
   * the process id. Otherwise it is `PATH.new`, so the next write removes what a crash left behind.
   */
  readonly isShared?: boolean;
  /** Skips the syncs, for state that is void after a reboot. The write is still atomic. */
  readonly isVolatile?: boolean;
};

/** Creates or replaces a file: after a crash it has the old content or the new. Replaces a symlink. */
export function writeFileAtomicSync(
  path: string,
  content: Content,
  options: WriteOptions = {},
): void {
  const { mode = 0o600, isVolatile = false } = options;
  const temporary = temporaryPath(path, options);
  rmSync(temporary, { force: true });
  try {
    withDescriptor(openSync(temporary, "wx", mode), (file) => {
      writeFileSync(file, content);
      // Only where needed: FAT and some network file systems refuse chmod.
      if ((fstatSync(file).mode & mode) !== mode) fchmodSync(file, mode);
      if (!isVolatile) fsyncSync(file);
    });
    renameSync(temporary, path);
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  }
  if (!isVolatile) syncDirectorySync(dirname(path));
}

/** The latest pending write of each path. Writes share a temporary name, so they must not overlap. */
const pendingWrites = new Map<string, Promise<void>>();

/** As {@link writeFileAtomicSync}, also from a stream. Writes to one path take effect in call order. */
export function writeFileAtomic(
  path: string,
  content: Content | AsyncIterable<Uint8Array>,
  options: WriteOptions = {},
): Promise<void> {
  const { mode = 0o600, isVolatile = false } = options;
  const fill = async (temporary: string) => {
    await using file = await openFile(temporary, "wx", mode);
    await file.writeFile(content);
    if (((await file.stat()).mode & mode) !== mode) await file.chmod(mode);
    if (!isVolatile) await file.sync();
  };
  const write = async () => {
    await buildAndRename(path, temporaryPath(path, options), fill);
    if (!isVolatile) await syncDirectory(dirname(path));
  };
  const written = (pendingWrites.get(path) ?? Promise.resolve()).then(write, write);
  pendingWrites.set(path, written);
  return written.finally(() => {
    if (pendingWrites.get(path) === written) pendingWrites.delete(path);
  });
}

/** Has `build` make a file, symlink or directory tree at `temporary`, and commits it as `path`. */
export async function createAtomic(
  path: string,
  build: (temporary: string) => Promise<void>,
  { temporary = temporaryPath(path, {}) } = {},
): Promise<void> {
  await buildAndRename(path, temporary, async () => {
    await build(temporary);
    const isTree = (await lstat(temporary)).isDirectory();
    const names = isTree ? await readdir(temporary, { recursive: true }) : [];
    await syncEntries([...names.map((name) => join(temporary, name)), temporary]);
  });
  await syncDirectory(dirname(path));
}

/**
 * Commits a file, symlink or empty directory that the caller has prepared at `temporary` as `path`.
 * After a failure, `temporary` is the caller's to resume or remove.
 */
export async function commitAtomic(temporary: string, path: string): Promise<void> {
  await syncEntries([temporary]);
  await rename(temporary, path);
  await syncDirectory(dirname(path));
}

/**
 * Durable but not atomic. An existing file keeps its inode, owner and mode, symlinks are followed,
 * and a pipe or device is written to as it is.
 */
export function writeFileInPlaceSync(path: string, content: Content, { mode = 0o600 } = {}): void {
  withDescriptor(openSync(path, "w", mode), (file) => {
    writeFileSync(file, content);
    if (!fstatSync(file).isFile()) return;
    fsyncSync(file);
    syncDirectorySync(dirname(realpathSync(path)));
  });
}

/** A durable `mkdir -p`. Node's `recursive` never returns below a parent such as /proc. */
export function createDirectorySync(path: string, { mode = 0o700 } = {}): void {
  const parent = dirname(path);
  if (parent !== path && !existsSync(parent)) createDirectorySync(parent, { mode });
  try {
    mkdirSync(path, { mode });
  } catch (error) {
    if (codeOf(error) === "EEXIST" && statSync(path).isDirectory()) return;
    throw error;
  }
  syncDirectorySync(parent);
}

/** A durable `rm -f`, for a file whose absence is state. */
export function removeFileSync(path: string): void {
  try {
    rmSync(path);
  } catch (error) {
    if (codeOf(error) === "ENOENT") return;
    throw error;
  }
  syncDirectorySync(dirname(path));
}

/** Concurrent syncs share a commit of the file system's journal. More would fill libuv's pool. */
const concurrentSyncs = 3;

/** Syncs files and directories that were written by other means. Never follows a symlink. */
export async function syncEntries(paths: readonly string[]): Promise<void> {
  const queue = paths.values();
  const work = async () => {
    for (const path of queue) await syncPath(path, constants.O_NOFOLLOW | constants.O_NONBLOCK);
  };
  await Promise.all(Array.from({ length: concurrentSyncs }, work));
}

/** Syncs the whole file system that holds `path`: cheaper than syncing thousands of files. */
export async function syncFileSystem(path: string, { signal }: Abortable): Promise<void> {
  // Loaded here, because every CLI command imports this module.
  const { execFile } = await import("node:child_process");
  const { promisify } = await import("node:util");
  await promisify(execFile)("sync", ["-f", path], { signal });
}

/** Makes the creation, renaming and removal of a directory's entries durable. */
export function syncDirectory(path: string): Promise<void> {
  return syncPath(path, constants.O_DIRECTORY);
}

function syncDirectorySync(path: string): void {
  try {
    withDescriptor(openSync(path, constants.O_DIRECTORY), fsyncSync);
  } catch (error) {
    if (!isUnsyncable(error)) throw error;
  }
}

async function syncPath(path: string, flags: number): Promise<void> {
  try {
    await using entry = await openFile(path, flags);
    await entry.sync();
  } catch (error) {
    if (!isUnsyncable(error)) throw error;
  }
}

const unsyncableCodes = new Set([
  "EACCES", // No read permission.
  "ELOOP", // A symlink.
  "ENOENT", // Another program has moved or removed it since it was written.
  // Network and FUSE file systems differ in how they refuse to sync a directory.
  "EBADF",
  "EINVAL",
  "ENOSYS",
  "ENOTSUP",
]);

function isUnsyncable(error: unknown): boolean {
  return unsyncableCodes.has(codeOf(error) ?? "");
}

async function buildAndRename(
  path: string,
  temporary: string,
  build: (temporary: string) => Promise<void>,
): Promise<void> {
  const discard = () => rm(temporary, { recursive: true, force: true });
  await discard();
  try {
    await build(temporary);
    await rename(temporary, path);
  } catch (error) {
    await discard();
    throw error;
  }
}

function temporaryPath(path: string, { isShared }: WriteOptions): string {
  return isShared ? `${path}.${process.pid}.part` : `${path}.new`;
}

function withDescriptor(descriptor: number, use: (descriptor: number) => void): void {
  try {
    use(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
