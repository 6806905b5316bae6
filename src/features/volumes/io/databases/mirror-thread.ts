// The worker threads that copy or link files, so that the daemon does not wait for them.

import { once } from "node:events";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { constants, getPriority, setPriority } from "node:os";
import { parentPort, Worker, workerData } from "node:worker_threads";
import { type Abortable, codeOf, raceAbort } from "../../../../lib/index.ts";
import { writeFileAtomicSync } from "../../../../lib/io/atomic-file.ts";
import { finishTree, placeFiles, pruneToEntries } from "./assemble-tree.ts";
import { FileMirror, type Pass, type SavedMirror } from "./file-mirror.ts";
import { type LinkedTree, LinkMirror, type LinkPass } from "./link-mirror.ts";
import type { TreeListing } from "./tree-listing.ts";
import type { Tree } from "./walk-tree.ts";

export type StagedTree = Tree & {
  /** Where its copy is assembled. */
  readonly copy: string;
  /** Where its attributes are collected, in files without content. */
  readonly attributes: string;
};

type CopySetup = { readonly directory: string; readonly trees: readonly StagedTree[] };
type Base = { readonly files: string; readonly listing: string };
type Commands = Record<string, (...args: never[]) => unknown>;

/** Makes the collector free the stamps of earlier passes. Those of the most files take half of it. */
const resourceLimits = { maxOldGenerationSizeMb: 128, maxYoungGenerationSizeMb: 4 };

export function startMirrorThread(copy: CopySetup) {
  return startThread<ReturnType<typeof createCopyCommands>>({ copy });
}

/** The disk space that a tree takes. @throws Error if it has too many files for a mirror. */
export async function measureTree(root: string, options: Abortable): Promise<number> {
  const trees = [{ root, copy: "", attributes: "" }];
  await using mirror = startMirrorThread({ directory: "", trees });
  return (await mirror.call("measure", options)).bytes;
}

export function startLinkThread(link: readonly LinkedTree[]) {
  return startThread<ReturnType<typeof createLinkCommands>>({ link });
}

/**
 * The thread runs this file, which stays a separate chunk in the bundle only if it is imported
 * dynamically. It takes one call at a time, and ends with the first that fails.
 */
function startThread<Own extends Commands>(mirror: object) {
  const options = { workerData: { mirror }, execArgv: [], resourceLimits };
  const worker = new Worker(import.meta.filename, options);
  const failure = new AbortController();
  worker.on("error", (error) => failure.abort(error));
  return {
    async call<Name extends keyof Own>(
      name: Name,
      { signal }: Abortable,
      ...args: Parameters<Own[Name]>
    ): Promise<ReturnType<Own[Name]>> {
      worker.postMessage({ name, args });
      const reply = once(worker, "message");
      const [result] = await raceAbort(reply, AbortSignal.any([signal, failure.signal]));
      return result;
    },
    [Symbol.asyncDispose]: async () => void (await worker.terminate()),
  };
}

function createCopyCommands({ directory, trees }: CopySetup) {
  const mirror = new FileMirror(directory, trees);
  const createDirectory = () => mkdirSync(directory, { recursive: true, mode: 0o700 });
  const forEachTree = (step: (listing: TreeListing, tree: StagedTree) => void) => {
    for (const [index, tree] of trees.entries()) step(mirror.listings[index] ?? new Map(), tree);
  };
  const finalPass = { mapped: new Set<bigint>(), settledBeforeMs: 0, isFinal: true };
  return {
    measure: () => mirror.measure(),
    resume: ({ clones, base }: { readonly clones: boolean; readonly base: Base | undefined }) => {
      createDirectory();
      const trusted = new Set(base ? readSaved(base.listing).trusted : []);
      mirror.resume({ clones, base: base && { directory: base.files, trusted } });
    },
    save: (path: string) => writeFileAtomicSync(path, JSON.stringify(mirror.save())),
    load: (path: string) => mirror.load(readSaved(path)),
    update: (pass: Omit<Pass, "isFinal">) => {
      createDirectory();
      mirror.update({ ...pass, isFinal: false });
    },
    captureAll: () => {
      using _priority = raisePriority();
      mirror.update(finalPass);
    },
    captureRecent: () => {
      using _priority = raisePriority();
      mirror.updateRecent(finalPass);
    },
    findChange: (scope: { readonly skipsRecent: boolean }) => {
      using _priority = scope.skipsRecent ? undefined : raisePriority();
      return mirror.findChange(scope);
    },
    placeFiles: () => {
      forEachTree((listing, { copy }) => placeFiles(listing, copy, directory));
      rmSync(directory, { recursive: true });
    },
    pruneAttributes: () =>
      forEachTree((listing, { attributes }) => pruneToEntries(listing, attributes)),
    finishTrees: () => forEachTree((listing, { copy }) => finishTree(listing, copy)),
  };
}

function readSaved(path: string): SavedMirror {
  return JSON.parse(readFileSync(path, "utf8"));
}

function createLinkCommands(trees: readonly LinkedTree[]) {
  const mirrors = trees.map((tree) => new LinkMirror(tree));
  return {
    update: (pass: LinkPass & { readonly isFinal?: boolean }) => {
      using _priority = pass.isFinal ? raisePriority() : undefined;
      for (const mirror of mirrors) mirror.update(pass);
    },
    summarize: () => mirrors.map((mirror) => mirror.summarize()),
    release: () => mirrors.map((mirror) => [mirror.root, mirror.release()] as const),
  };
}

/** A paused database waits for this thread. On Linux, the daemon's other threads are not affected. */
function raisePriority(): Disposable | undefined {
  const earlier = getPriority();
  try {
    setPriority(constants.priority.PRIORITY_HIGHEST);
  } catch (error) {
    // Raising the priority takes a capability that the daemon may lack.
    if (codeOf((error as { info?: unknown }).info) === "EACCES") return undefined;
    throw error;
  }
  return { [Symbol.dispose]: () => setPriority(earlier) };
}

if (workerData?.mirror) {
  const { copy, link } = workerData.mirror;
  const commands: Commands = copy ? createCopyCommands(copy) : createLinkCommands(link);
  parentPort?.on("message", ({ name, args }: { name: string; args: never[] }) =>
    parentPort?.postMessage(commands[name]?.(...args)),
  );
}
