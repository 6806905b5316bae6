// Inspects and deletes btrfs subvolumes.

import { lstat } from "node:fs/promises";
import { join } from "node:path";
import { type Abortable, ignoreCodes } from "../../../../lib/index.ts";
import { supportedVersions } from "../../../../lib/supported-versions.ts";
import { run } from "./tools.ts";

/** The inode number of every subvolume's top directory. */
const subvolumeInode = 256;

type Subvolume = {
  readonly uuid: string;
  /** The UUID of the original, once it has been received completely. */
  readonly receivedUuid: string;
  readonly isSnapshot: boolean;
  /** The transactions that created it, and that last changed it. */
  readonly createdIn: number;
  readonly changedIn: number;
};

export async function inspectSubvolume(path: string, options: Abortable): Promise<Subvolume> {
  const output = await run(["btrfs", "subvolume", "show", path], options);
  const field = (name: string) => {
    const value = new RegExp(`^\\s+${name}:\\s+(\\S+)`, "m").exec(output)?.[1];
    if (value !== undefined) return value;
    const { oldest } = supportedVersions["btrfs-progs"];
    throw new Error(
      `btrfs shows no "${name}" for ${path}. Install btrfs-progs ${oldest} or newer.`,
    );
  };
  return {
    uuid: field("UUID"),
    receivedUuid: field("Received UUID"),
    isSnapshot: field("Parent UUID") !== "-",
    createdIn: Number(field("Gen at creation")),
    changedIn: Number(field("Generation")),
  };
}

/** Returns the name of a subvolume inside another. Snapshots have an empty directory there. */
export async function findNestedSubvolume(
  path: string,
  options: Abortable,
): Promise<string | undefined> {
  return / path (.*)/.exec(await run(["btrfs", "subvolume", "list", "-o", path], options))?.[1];
}

/** Each deletion is atomic, and all are durable afterwards. */
export async function deleteSubvolumes(paths: readonly string[]): Promise<void> {
  await run(["btrfs", "subvolume", "delete", "--commit-after", ...paths]);
}

/** Deletes a directory with the subvolumes in it, whose files may be read-only. */
export async function deleteTree(path: string): Promise<void> {
  const find = ["find", path, "-mindepth", "1", "-type", "d", "-inum", String(subvolumeInode)];
  const remove = ["-exec", "btrfs", "subvolume", "delete", "{}", "+"];
  // Only nested subvolumes need the walk through all files.
  await run([...find, "-prune", ...remove]).catch(() => run([...find, "-depth", ...remove]));
  await run(["rm", "-rf", path]);
}

/** Unlike `existsSync`, this does not take a disk error for absence. */
export async function exists(...path: readonly string[]): Promise<boolean> {
  return (await lstat(join(...path)).catch(ignoreCodes("ENOENT"))) !== undefined;
}
