// Applies merge steps to a volume's directory, atomically per file and without following symlinks.

import {
  constants,
  lchown,
  link,
  lstat,
  mkdir,
  readdir,
  rename,
  rmdir,
  symlink,
  unlink,
} from "node:fs/promises";
import { dirname, join } from "node:path";
import { codeOf } from "../../../lib/index.ts";
import {
  commitAtomic,
  syncDirectory,
  syncEntries,
  syncFileSystem,
} from "../../../lib/io/atomic-file.ts";
import { type OpenFile, openFile, readChunks } from "../../../lib/io/open-file.ts";
import type { FileEntry } from "../listing.ts";
import type { SyncStep } from "../merge.ts";
import type { ApplyStepsOptions, EarlierCopy } from "../volume-folder.ts";
import { digestStream } from "./digest.ts";
import { descriptorPath, noFollowFlags, SafePathResolver } from "./safe-path-resolver.ts";

/** Up to this many steps are fsynced individually. For more, the file system is synced once. */
const maxIndividualFlushes = 64;
const replacedPrefix = ".replaced-";
const maxReplaced = 3;
/** The source is gone, the name is taken, or the file system does not allow the link. */
const linkRefusals = new Set([
  "ENOENT",
  "ENOTDIR",
  "EEXIST",
  "EXDEV",
  "EMLINK",
  "EPERM",
  "EACCES",
  "ENOTSUP",
  "ENOSYS",
]);

/** Applies the steps. Each file appears atomically, and all are durable when this resolves. */
export async function applyDiskSteps(
  root: string,
  steps: readonly SyncStep[],
  options: ApplyStepsOptions,
): Promise<void> {
  const { signal, isFile, earlierCopy } = options;
  const flushesEach = steps.length <= maxIndividualFlushes;
  await using resolver = new SafePathResolver(root);
  await using linker = earlierCopy && new CopyLinker(earlierCopy);
  for (const { kind, entry } of steps) {
    signal.throwIfAborted();
    const name = await resolver.resolve(entry.path);
    if (kind === "remove") await removeAll(name);
    else if (kind === "adjust") await adjust(name, entry);
    else {
      const isReused = await (isFile
        ? restoreReplacedInode(name, entry)
        : linker?.reuse(name, entry));
      if (!isReused) {
        await put(name, entry, { ...options, flushesEach });
        continue;
      }
    }
    if (!flushesEach) continue;
    if (kind === "adjust") await syncEntries([name]);
    await syncDirectory(dirname(name));
  }
  if (!flushesEach) await syncFileSystem(root, { signal });
}

/** Hard-links unchanged files from an earlier copy, which costs a fraction of writing them. */
class CopyLinker implements AsyncDisposable {
  readonly #copy: EarlierCopy;
  readonly #resolver: SafePathResolver;

  constructor(copy: EarlierCopy) {
    this.#copy = copy;
    this.#resolver = new SafePathResolver(copy.mountpoint);
  }

  /** Returns false if the file must be written instead. */
  async reuse(name: string, entry: FileEntry): Promise<boolean> {
    const { digests, filledAtMs } = this.#copy;
    if (entry.kind !== "file" || digests.get(entry.path) !== entry.content) return false;
    try {
      const source = await this.#resolver.resolve(entry.path);
      const stats = await lstat(source);
      const isIntact =
        stats.isFile() && stats.size === (entry.bytes?.size ?? 0) && stats.mtimeMs <= filledAtMs;
      const hasAttributes =
        (stats.mode & 0o7777) === entry.mode && stats.uid === entry.uid && stats.gid === entry.gid;
      if (!isIntact || !hasAttributes) return false;
      await link(source, name);
      return true;
    } catch (error) {
      if (!linkRefusals.has(codeOf(error) ?? "")) throw error;
      return false;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#resolver[Symbol.asyncDispose]();
  }
}

async function put(
  name: string,
  entry: FileEntry,
  { readBytes, flushesEach }: ApplyStepsOptions & { readonly flushesEach: boolean },
): Promise<void> {
  const tempPath = join(dirname(name), `.skein-${process.pid}`);
  const writeTemp = async () => {
    if (entry.kind !== "file") {
      await (entry.kind === "link" ? symlink(entry.content, tempPath) : mkdir(tempPath, 0o700));
      return await adjust(tempPath, entry);
    }
    await using file = await openFile(tempPath, "wx", 0o600);
    await file.writeFile(await readBytes(entry));
    await setAttributes(file, entry);
  };
  const commit = flushesEach ? commitAtomic : rename;
  try {
    await writeTemp();
    await commit(tempPath, name).catch(async (error: unknown) => {
      if (codeOf(error) !== "EISDIR" && codeOf(error) !== "ENOTDIR") throw error;
      await removeAll(name);
      await commit(tempPath, name);
    });
  } catch (error) {
    await removeAll(tempPath);
    throw error;
  }
}

/**
 * Keeps a hard link to the file being replaced, and restores an earlier one with the desired
 * content. Returns whether it restored one. A container holds the inode that it mounted, so one
 * that survives a failed update would otherwise write to an unlinked file.
 */
async function restoreReplacedInode(name: string, entry: FileEntry): Promise<boolean> {
  const volume = dirname(name);
  const backupPath = (digest: string) => join(volume, replacedPrefix + digest.slice(-16));
  if (!(await lstat(name).catch(() => undefined))?.isFile()) return false;
  const kept: { readonly path: string; readonly atMs: number }[] = [];
  for (const each of await readdir(volume)) {
    const path = join(volume, each);
    if (each.startsWith(replacedPrefix)) kept.push({ path, atMs: (await lstat(path)).ctimeMs });
  }
  await using current = await openFile(name, noFollowFlags);
  const backup = backupPath(await digestStream(readChunks(current, Buffer.allocUnsafe(65_536))));
  const earlier = kept.find(({ path }) => path === backupPath(entry.content));
  const others = kept.filter((each) => each !== earlier).sort((a, b) => b.atMs - a.atMs);
  for (const { path } of [...others.slice(maxReplaced - 1), { path: backup }])
    await removeAll(path);
  await link(name, backup);
  if (earlier === undefined) return false;
  await adjust(earlier.path, entry);
  await rename(earlier.path, name);
  return true;
}

async function adjust(name: string, entry: FileEntry): Promise<void> {
  if (entry.kind === "link")
    return await lchown(name, entry.uid, entry.gid).catch(ignoreUnprivileged);
  await using handle = await openFile(name, noFollowFlags);
  await setAttributes(handle, entry);
}

async function setAttributes(handle: OpenFile, { uid, gid, mode }: FileEntry): Promise<void> {
  await handle.chown(uid, gid).catch(ignoreUnprivileged);
  await handle.chmod(mode);
}

/** Under a rootless engine, files belong to the engine's user, who is root in the containers. */
function ignoreUnprivileged(error: unknown): void {
  if (codeOf(error) !== "EPERM" || process.getuid?.() === 0) throw error;
}

/** Avoids `rm`, which recurses by path and would follow a symlink created concurrently. */
async function removeAll(name: string | Buffer): Promise<void> {
  try {
    return await unlink(name);
  } catch (error) {
    if (codeOf(error) === "ENOENT") return;
    if (codeOf(error) !== "EISDIR") throw error;
  }
  await using directory = await openFile(name, noFollowFlags | constants.O_DIRECTORY);
  for (const each of await readdir(descriptorPath(directory), { encoding: "buffer" })) {
    await removeAll(Buffer.concat([Buffer.from(`${descriptorPath(directory)}/`), each]));
  }
  await rmdir(name);
}
