// Keeps the copy of an application's data small: only its SQLite databases are copied, and an
// overlay mount shows them in place of the live ones, among all other files.

import { lstatSync } from "node:fs";
import { lstat, mkdir, mkdtemp, rename, symlink, utimes } from "node:fs/promises";
import { dirname, join } from "node:path";
import { isPathWithin, readMounts } from "../../../../agent/runtime/io/mount-table.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { runProgram, streamProgram } from "../../../../lib/io/run-program.ts";
import { hasSqliteHeader, likelySqliteName } from "./find-database.ts";
import type { StagedTree } from "./mirror-thread.ts";
import { pathIn } from "./walk-tree.ts";

/** Smaller data is copied whole, so that its other files are from the same instant. */
export const maxWholeBytes = 256 * 2 ** 20;
export const maxWholeFiles = 5_000;
const journalSuffixes = ["-wal", "-shm", "-journal"];
const journalName = new RegExp(`(?:${journalSuffixes.join("|")})$`);

/**
 * The paths of the databases in a large directory and of their journals, or undefined if it should
 * be copied whole. `known` are the databases that were recognized, relative to `root`.
 */
export async function selectSqliteFiles(
  root: string,
  known: readonly string[],
  options: Abortable,
): Promise<readonly string[] | undefined> {
  // An overlay shows nothing that is mounted inside it.
  const hasMounts = (await readMounts()).some(({ at }) => at !== root && isPathWithin(at, root));
  if (process.getuid?.() !== 0 || hasMounts || !(await lstat(root)).isDirectory()) return undefined;
  const databases = new Set(known.map((file) => Buffer.from(`/${file}`).toString("latin1")));
  let [files, bytes] = [0, 0];
  for await (const { path, size } of listFiles(root, options)) {
    const candidate = path.replace(journalName, "");
    const isLikely = candidate !== path || likelySqliteName.test(path);
    if (isLikely && (await hasSqliteHeader(pathIn(root, candidate)))) databases.add(candidate);
    if (databases.has(candidate)) continue;
    files += 1;
    bytes += size;
  }
  if (files <= maxWholeFiles && bytes <= maxWholeBytes) return undefined;
  return [...databases].flatMap((path) => [path, ...journalSuffixes.map((end) => path + end)]);
}

export async function isSmall(root: string, options: Abortable): Promise<boolean> {
  let [files, bytes] = [0, 0];
  for await (const { size } of listFiles(root, options)) {
    files += 1;
    bytes += size;
    if (files > maxWholeFiles || bytes > maxWholeBytes) return false;
  }
  return true;
}

async function* listFiles(root: string, options: Abortable) {
  // Files may vanish meanwhile, and the upload reports those that are unreadable.
  const script = `find "$0" -type f -printf '%s /%P\\0' 2>/dev/null; true`;
  let rest = "";
  for await (const chunk of streamProgram(["sh", "-c", script, root], options)) {
    const lines = (rest + Buffer.from(chunk).toString("latin1")).split("\0");
    rest = lines.pop() ?? "";
    for (const line of lines)
      yield { path: line.slice(line.indexOf("/")), size: Number.parseInt(line, 10) };
  }
}

/** Turns the copy of some files into a read-only view of the whole tree. `scratch` gets its layers. */
export async function mountOverlay(
  { root, only = [], copy }: StagedTree,
  scratch: string,
  { signal }: Abortable,
): Promise<void> {
  await hideAbsentFiles(copy, only, { signal });
  // The options of a mount cannot take every path.
  const cwd = await mkdtemp(join(scratch, "layers-"));
  await rename(copy, join(cwd, "copy"));
  await symlink(root, join(cwd, "live"));
  await mkdir(copy);
  const flags = ["-t", "overlay", "-o", "ro,nosuid,nodev,lowerdir=copy:live"];
  await runProgram(["mount", ...flags, "skein-backup", copy], { cwd, signal });
}

/** A journal that was created after the pause would corrupt the copy of its database. */
async function hideAbsentFiles(copy: string, paths: readonly string[], { signal }: Abortable) {
  for (const path of paths) {
    const inspect = (at: string) => lstatSync(pathIn(copy, at), { throwIfNoEntry: false });
    const directory = dirname(path).replace(/\/$/, "");
    const parent = inspect(directory);
    if (!parent?.isDirectory() || inspect(path)) continue;
    async function* input() {
      yield pathIn(copy, path);
    }
    // To an overlay, this device means a deleted file.
    await runProgram(["xargs", "-0", "-I{}", "mknod", "{}", "c", "0", "0"], {
      input: input(),
      signal,
    });
    await utimes(pathIn(copy, directory), parent.atime, parent.mtime);
  }
}
