// A copy of a tree in use that stays on the disk, and from which the next one starts. Its directory
// has the content of the files in `files`, by inode, their attributes in `attributes`, and all else
// in `listing.json`, which is written last.

import { existsSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Abortable } from "../../../../lib/index.ts";
import { syncFileSystem } from "../../../../lib/io/atomic-file.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import { pauseLimitMs } from "../../pause-together.ts";
import { applyAttributes, collectAttributes } from "./copy-attributes.ts";
import type { Copier, ListContainers, PauseDeps } from "./copy-paused.ts";
import { createCopier } from "./mirror-copier.ts";

type Request = {
  readonly root: string;
  readonly directory: string;
  /** An earlier copy, with which this one shares the files that have not changed since. */
  readonly base: string | undefined;
  /** The file system has reflinks. */
  readonly clones: boolean;
  /** May move an outdated copy to `directory`, given the size of the tree. */
  readonly reuse: (bytes: number) => Promise<void>;
  readonly listContainers: ListContainers;
};

const listingOf = (directory: string) => join(directory, "listing.json");
const filesOf = (directory: string) => join(directory, "files");
const attributesOf = (directory: string) => join(directory, "attributes", "root");

export function isComplete(directory: string): boolean {
  return existsSync(listingOf(directory));
}

/** `options` holds for the whole life of the copy. Disposal leaves the directory as it is. */
export async function openLastingCopy(deps: PauseDeps, request: Request, options: Abortable) {
  const { root, directory, base, clones, listContainers } = request;
  const { startMirrorThread } = await import("./mirror-thread.ts");
  const tree = { root, copy: "", attributes: attributesOf(directory) };
  await using held = new AsyncDisposableStack();
  const mirror = held.use(startMirrorThread({ directory: filesOf(directory), trees: [tree] }));
  const { bytes, walkMs } = await mirror.call("measure", options);
  await request.reuse(bytes);
  await rm(listingOf(directory), { force: true });
  await runProgram(["rm", "-rf", "--one-file-system", "--", dirname(tree.attributes)], options);
  const earlier = base && isComplete(base) && { files: filesOf(base), listing: listingOf(base) };
  await mirror.call("resume", options, { clones, base: earlier || undefined });
  const { update, ...copier } = createCopier(
    deps,
    mirror,
    { walkMs, limitMs: pauseLimitMs },
    options,
  );
  const findChange = () => mirror.call("findChange", options, { skipsRecent: false });
  return Object.assign(held.move(), {
    ...withoutPauseIfIdle({ ...copier, listContainers }, { update, findChange }),
    /** Makes the first pass. */
    update: async (abortable: Abortable) => await update(await listContainers(abortable)),
    /** Makes the copy complete and durable, after a capture. */
    finish: async () => {
      await collectAttributes(tree, options);
      await mirror.call("pruneAttributes", options);
      await syncFileSystem(directory, options);
      await mirror.call("save", options, listingOf(directory));
      await mirror[Symbol.asyncDispose]();
    },
  });
}

type Passes = {
  update(containers: readonly []): Promise<void>;
  findChange(): Promise<string | undefined>;
};

/** Files that nothing writes to are read before the pause of others, however many they are. */
function withoutPauseIfIdle(copier: Copier, { update, findChange }: Passes): Copier {
  let isIdle = false;
  return {
    listContainers: copier.listContainers,
    settle: async (containers, options) => {
      isIdle = containers.length === 0;
      return isIdle ? update([]).then(() => true) : await copier.settle(containers, options);
    },
    capture: async (options) => (isIdle ? undefined : await copier.capture(options)),
    verify: async (options) => {
      if (!isIdle) return await copier.verify?.(options);
      const changed = await findChange();
      return changed && `Something besides this node's tasks writes to ${changed}.`;
    },
  };
}

/** Builds the tree of a complete copy inside a new directory, and returns its path. */
export async function assembleCopy(directory: string, scratch: string, options: Abortable) {
  const { startMirrorThread } = await import("./mirror-thread.ts");
  const files = filesOf(scratch);
  const tree = { root: "", copy: join(scratch, "root"), attributes: attributesOf(directory) };
  await mkdir(scratch, { mode: 0o700 });
  await runProgram(["cp", "-R", "--reflink=auto", "-T", filesOf(directory), files], options);
  await using mirror = startMirrorThread({ directory: files, trees: [tree] });
  await mirror.call("load", options, listingOf(directory));
  await mirror.call("placeFiles", options);
  await applyAttributes(tree, options);
  await mirror.call("finishTrees", options);
  return tree.copy;
}
