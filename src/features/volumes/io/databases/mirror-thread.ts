// The worker thread that copies files, so that neither it nor the daemon waits for the other.

import { once } from "node:events";
import { mkdirSync, rmSync } from "node:fs";
import { constants, getPriority, setPriority } from "node:os";
import { parentPort, Worker, workerData } from "node:worker_threads";
import { type Abortable, codeOf, raceAbort } from "../../../../lib/index.ts";
import { finishTree, placeFiles, pruneToEntries } from "./assemble-tree.ts";
import { FileMirror, type Pass } from "./file-mirror.ts";
import type { Tree } from "./walk-tree.ts";

export type StagedTree = Tree & {
  /** Where its copy is assembled. */
  readonly copy: string;
  /** Where its attributes are collected, in files without content. */
  readonly attributes: string;
};

type Setup = { readonly directory: string; readonly trees: readonly StagedTree[] };
type Commands = ReturnType<typeof createCommands>;

export type MirrorThread = ReturnType<typeof startMirrorThread>;

const role = "file-mirror";

/**
 * The thread runs this file, which stays a separate chunk in the bundle only if it is imported
 * dynamically. It takes one call at a time, and ends with the first that fails.
 */
export function startMirrorThread(setup: Setup) {
  const worker = new Worker(import.meta.filename, { workerData: { role, setup }, execArgv: [] });
  const failure = new AbortController();
  worker.on("error", (error) => failure.abort(error));
  return {
    async call<Name extends keyof Commands>(
      name: Name,
      { signal }: Abortable,
      ...args: Parameters<Commands[Name]>
    ): Promise<ReturnType<Commands[Name]>> {
      worker.postMessage({ name, args });
      const reply = once(worker, "message");
      const [result] = await raceAbort(reply, AbortSignal.any([signal, failure.signal]));
      return result;
    },
    [Symbol.asyncDispose]: async () => void (await worker.terminate()),
  };
}

function createCommands({ directory, trees }: Setup) {
  mkdirSync(directory);
  const mirror = new FileMirror(directory, trees);
  const forEachTree = (step: typeof placeFiles, place: "copy" | "attributes") => {
    for (const [index, tree] of trees.entries()) step(mirror.entries[index] ?? [], tree[place]);
  };
  return {
    measure: () => mirror.measure(),
    update: (pass: Pass) => {
      using _priority = pass.isFinal ? raisePriority() : undefined;
      mirror.update(pass);
    },
    findChange: () => {
      using _priority = raisePriority();
      return mirror.findChange();
    },
    placeFiles: () => {
      forEachTree(placeFiles, "copy");
      rmSync(directory, { recursive: true });
    },
    pruneAttributes: () => forEachTree(pruneToEntries, "attributes"),
    finishTrees: () => forEachTree(finishTree, "copy"),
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

if (workerData?.role === role) {
  const commands = createCommands(workerData.setup);
  parentPort?.on("message", ({ name, args }: { name: keyof Commands; args: [Pass] }) =>
    parentPort?.postMessage(commands[name](...args)),
  );
}
