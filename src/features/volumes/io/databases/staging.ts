// Makes a temporary copy of files in use, as they were at one instant.

import { existsSync } from "node:fs";
import { mkdtemp, realpath } from "node:fs/promises";
import { join } from "node:path";
import { isPathWithin, readMounts } from "../../../../agent/runtime/io/mount-table.ts";
import { type Abortable, abortOnDispose, messageOf } from "../../../../lib/index.ts";
import { createDirectorySync } from "../../../../lib/io/atomic-file.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { requireFreeSpace } from "../../../../transport/blobs/io/free-space.ts";
import { applyAttributes, collectAttributes } from "./copy-attributes.ts";
import { copyPaused, type PauseDeps, type Writers } from "./copy-paused.ts";
import { mountOverlay } from "./sqlite-overlay.ts";
import type { Tree } from "./walk-tree.ts";

type Request = Writers & {
  /** The directory in which the copy is made. */
  readonly parent: string;
  /** The trees of each volume. */
  readonly volumes: ReadonlyMap<string, readonly Tree[]>;
  readonly maxBytes?: number | undefined;
};

/** Disposal deletes it. Its signal aborts if the disk runs low, and it must then be disposed. */
export type StagedCopy = AsyncDisposable &
  Abortable & {
    /** The directory that has a volume's trees under their absolute paths. */
    baseOf(volume: string): string;
  };

/** What stays free for the database, beyond the reserve of the Raft log. */
const headroomBytes = 256 * 2 ** 20;
const spaceCheckMs = 250;

/** @throws Error that says why there is no such copy. */
export async function stageFiles(
  deps: PauseDeps,
  request: Request,
  options: Abortable,
): Promise<StagedCopy> {
  const { parent, volumes, maxBytes = Infinity } = request;
  await using held = new AsyncDisposableStack();
  createDirectorySync(parent);
  const directory = held.adopt(await mkdtemp(join(parent, "copy-")), removeStaged);
  const baseOf = (volume: string) => join(directory, String([...volumes.keys()].indexOf(volume)));
  const trees = [...volumes].flatMap(([volume, own]) =>
    own.map((tree) => ({
      ...tree,
      copy: baseOf(volume) + tree.root,
      attributes: `${baseOf(volume)}-attributes${tree.root}`,
    })),
  );
  const { startMirrorThread } = await import("./mirror-thread.ts");
  await using mirror = startMirrorThread({ directory: join(directory, "files"), trees });
  const bytes = await mirror.call("measure", options);
  if (bytes > maxBytes) throw new Error(`It is larger than ${formatBytes(maxBytes)}.`);
  await requireFreeSpace(parent, bytes + headroomBytes);
  const lowSpace = watchFreeSpace(deps, parent, { signal: abortOnDispose(held) });
  const copying = { signal: AbortSignal.any([options.signal, lowSpace]) };

  await copyPaused(deps, mirror, request, copying);
  for (const tree of trees) await collectAttributes(tree, copying);
  await mirror.call("placeFiles", copying);
  await mirror.call("pruneAttributes", copying);
  for (const tree of trees) await applyAttributes(tree, copying);
  await mirror.call("finishTrees", copying);
  for (const tree of trees) if (tree.only) await mountOverlay(tree, directory, copying);
  return Object.assign(held.move(), { signal: copying.signal, baseOf });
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
  await runProgram(["rm", "-rf", "--one-file-system", real]);
}
