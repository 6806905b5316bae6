// Makes a temporary copy of files in use, as they were at one instant.

import { existsSync } from "node:fs";
import { mkdtemp, readlink, realpath } from "node:fs/promises";
import { join } from "node:path";
import { isPathWithin, readMounts } from "../../../../agent/runtime/io/mount-table.ts";
import { type Abortable, abortOnDispose, ignoreCodes, messageOf } from "../../../../lib/index.ts";
import { createDirectorySync } from "../../../../lib/io/atomic-file.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { requireFreeSpace } from "../../../../transport/blobs/io/free-space.ts";
import { applyAttributes, collectAttributes } from "./copy-attributes.ts";
import {
  type Copier,
  findPauseRefusal,
  type ListContainers,
  type PauseDeps,
} from "./copy-paused.ts";
import { createCopier, describeTooManyFiles, hasTooManyFiles } from "./mirror-copier.ts";
import { mountOverlay } from "./sqlite-overlay.ts";
import type { Tree } from "./walk-tree.ts";

type Request = {
  /** The directory in which the copy is made. */
  readonly parent: string;
  /** The trees of each volume. */
  readonly volumes: ReadonlyMap<string, readonly Tree[]>;
  readonly listContainers: ListContainers;
  readonly limitMs: number;
  readonly maxBytes?: number | undefined;
  /** The data can be saved in another way, so a copy that is likely to fail is not begun. */
  readonly isOptional?: boolean | undefined;
};

/** Disposal deletes it. Its signal aborts if the disk runs low, and it must then be disposed. */
export type StagedCopy = AsyncDisposable &
  Abortable &
  Copier & {
    /** Builds the trees after a capture. Of a partial one, `restOf` names where the other files are. */
    finish(restOf?: (volume: string, root: string) => string): Promise<void>;
    /** The directory that has a volume's trees under their absolute paths. */
    baseOf(volume: string): string;
  };

/** A symbolic link in a staging directory, to a part of it that lies on another file system. */
export const outsideLinkName = "outside";
/** What stays free for the database, beyond the reserve of the Raft log. */
const headroomBytes = 256 * 2 ** 20;
const spaceCheckMs = 250;

/** Makes the first pass. @throws Error that says why there can be no such copy. */
export async function stageFiles(
  deps: PauseDeps,
  request: Request,
  options: Abortable,
): Promise<StagedCopy> {
  const { parent, volumes, listContainers, limitMs, maxBytes = Infinity } = request;
  const writers = await listContainers(options);
  const refusal = findPauseRefusal(deps, writers);
  if (refusal !== undefined) throw new Error(refusal);
  await using held = new AsyncDisposableStack();
  const directory = await createStagingDirectory(parent, held);
  const baseOf = (volume: string) => join(directory, String([...volumes.keys()].indexOf(volume)));
  const trees = [...volumes].flatMap(([volume, own]) =>
    own.map((tree) => ({
      ...tree,
      volume,
      copy: baseOf(volume) + tree.root,
      attributes: `${baseOf(volume)}-attributes${tree.root}`,
    })),
  );
  const { startMirrorThread } = await import("./mirror-thread.ts");
  const mirror = held.use(startMirrorThread({ directory: join(directory, "files"), trees }));
  const { bytes, walkMs } = await mirror.call("measure", options);
  if (bytes > maxBytes) throw new Error(`It is larger than ${formatBytes(maxBytes)}.`);
  const timing = { walkMs, limitMs };
  if (hasTooManyFiles(timing) && request.isOptional)
    throw new Error(`${describeTooManyFiles(timing)}.`);
  await requireFreeSpace(parent, bytes + headroomBytes);
  const lowSpace = watchFreeSpace(deps, parent, { signal: abortOnDispose(held) });
  const copying = { signal: AbortSignal.any([options.signal, lowSpace]) };

  const { update, ...copier } = createCopier(deps, mirror, timing, copying);
  const finish: StagedCopy["finish"] = async (restOf = (_, root) => root) => {
    for (const tree of trees) await collectAttributes(tree, copying);
    await mirror.call("placeFiles", copying);
    await mirror.call("pruneAttributes", copying);
    for (const tree of trees) await applyAttributes(tree, copying);
    await mirror.call("finishTrees", copying);
    await mirror[Symbol.asyncDispose]();
    for (const tree of trees.filter(({ only }) => only))
      await mountOverlay({ ...tree, root: restOf(tree.volume, tree.root) }, directory, copying);
  };
  await update(writers);
  return Object.assign(held.move(), { ...copier, ...copying, listContainers, finish, baseOf });
}

/** `held` takes what deletes it. A starting daemon deletes those that a crash has left. */
export async function createStagingDirectory(parent: string, held: AsyncDisposableStack) {
  createDirectorySync(parent);
  return held.adopt(await mkdtemp(join(parent, "copy-")), removeStaged);
}

/** A signal that aborts when a disk runs low, so that a backup gives way to the database. */
export function watchFreeSpace(
  { clock }: Pick<PauseDeps, "clock">,
  directory: string,
  options: Abortable,
): AbortSignal {
  const controller = new AbortController();
  const watch = async () => {
    for (;;) {
      await requireFreeSpace(directory, headroomBytes);
      await clock.sleep(spaceCheckMs, options);
    }
  };
  watch().catch((error: unknown) => {
    if (!options.signal.aborted) controller.abort(new Error(messageOf(error)));
  });
  return controller.signal;
}

/** Deletes a directory of copies, with the overlays that are mounted in it. */
export async function removeStaged(directory: string): Promise<void> {
  if (!existsSync(directory)) return;
  const real = await realpath(directory);
  for (const { at, type } of await readMounts())
    if (type === "overlay" && isPathWithin(at, real)) await runProgram(["umount", "--lazy", at]);
  const outside = await readlink(join(real, outsideLinkName)).catch(ignoreCodes("ENOENT"));
  await runProgram(["rm", "-rf", "--one-file-system", ...(outside ? [outside] : []), real]);
}
