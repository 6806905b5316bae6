// Applies merge steps to a volume's directory, atomically per file and without following symlinks.

import {
  constants,
  type FileHandle,
  lchown,
  link,
  lstat,
  mkdir,
  open,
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
import type { ChangeOptions } from "../folder.ts";
import type { Entry } from "../listing.ts";
import type { Step } from "../merge.ts";
import { Descent, pathOf, withoutFollowing } from "./descent.ts";
import { digestOfStream } from "./digest.ts";

/** Up to this many steps are fsynced individually. For more, the file system is synced once. */
const fewSteps = 64;
const replacedPrefix = ".replaced-";
const maxReplaced = 3;

/** Applies the steps. Each file appears atomically, and all are durable when this resolves. */
export async function takeSteps(
  root: string,
  steps: readonly Step[],
  options: ChangeOptions,
): Promise<void> {
  const { signal, isFile } = options;
  const flushesEach = steps.length <= fewSteps;
  await using descent = new Descent(root);
  for (const { kind, entry } of steps) {
    signal.throwIfAborted();
    const name = await descent.to(entry.path);
    if (kind === "remove") await removeAll(name);
    else if (kind === "adjust") await adjust(name, entry);
    else if (!(isFile && (await bringBack(name, entry)))) {
      await put(name, entry, { ...options, flushesEach });
      continue;
    }
    if (!flushesEach) continue;
    if (kind === "adjust") await syncEntries([name]);
    await syncDirectory(dirname(name));
  }
  if (!flushesEach) await syncFileSystem(root, { signal });
}

async function put(
  name: string,
  entry: Entry,
  { bytesOf, flushesEach }: ChangeOptions & { readonly flushesEach: boolean },
): Promise<void> {
  const draft = join(dirname(name), `.skein-${process.pid}`);
  const makeDraft = async () => {
    if (entry.kind !== "file") {
      await (entry.kind === "link" ? symlink(entry.content, draft) : mkdir(draft, 0o700));
      return await adjust(draft, entry);
    }
    await using file = await open(draft, "wx", 0o600);
    await file.writeFile(await bytesOf(entry));
    await setAttributes(file, entry);
  };
  const commit = flushesEach ? commitAtomic : rename;
  try {
    await makeDraft();
    await commit(draft, name).catch(async (error: unknown) => {
      if (codeOf(error) !== "EISDIR" && codeOf(error) !== "ENOTDIR") throw error;
      await removeAll(name);
      await commit(draft, name);
    });
  } catch (error) {
    await removeAll(draft);
    throw error;
  }
}

/**
 * Keeps a hard link to the file being replaced, and restores an earlier one with the desired
 * content. Returns whether it restored one. A container holds the inode that it mounted, so one
 * that survives a failed update would otherwise write to an unlinked file.
 */
async function bringBack(name: string, entry: Entry): Promise<boolean> {
  const volume = dirname(name);
  const keptAs = (digest: string) => join(volume, replacedPrefix + digest.slice(-16));
  if (!(await lstat(name).catch(() => undefined))?.isFile()) return false;
  const kept: { readonly path: string; readonly atMs: number }[] = [];
  for (const each of await readdir(volume)) {
    const path = join(volume, each);
    if (each.startsWith(replacedPrefix)) kept.push({ path, atMs: (await lstat(path)).ctimeMs });
  }
  await using present = await open(name, withoutFollowing);
  const aside = keptAs(await digestOfStream(present.createReadStream()));
  const earlier = kept.find(({ path }) => path === keptAs(entry.content));
  const others = kept.filter((each) => each !== earlier).sort((a, b) => b.atMs - a.atMs);
  for (const { path } of [...others.slice(maxReplaced - 1), { path: aside }]) await removeAll(path);
  await link(name, aside);
  if (earlier === undefined) return false;
  await adjust(earlier.path, entry);
  await rename(earlier.path, name);
  return true;
}

async function adjust(name: string, entry: Entry): Promise<void> {
  if (entry.kind === "link") return await lchown(name, entry.uid, entry.gid).catch(unlessNotRoot);
  await using handle = await open(name, withoutFollowing);
  await setAttributes(handle, entry);
}

async function setAttributes(handle: FileHandle, { uid, gid, mode }: Entry): Promise<void> {
  await handle.chown(uid, gid).catch(unlessNotRoot);
  await handle.chmod(mode);
}

/** Under a rootless engine, files belong to the engine's user, who is root in the containers. */
function unlessNotRoot(error: unknown): void {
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
  await using directory = await open(name, withoutFollowing | constants.O_DIRECTORY);
  for (const each of await readdir(pathOf(directory), { encoding: "buffer" })) {
    await removeAll(Buffer.concat([Buffer.from(`${pathOf(directory)}/`), each]));
  }
  await rmdir(name);
}
