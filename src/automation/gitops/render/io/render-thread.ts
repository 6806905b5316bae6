// The entry point of the worker thread that renders one commit.

import { parentPort, Worker, workerData } from "node:worker_threads";

const role = "source-renderer";
const maxHeapMegabytes = 512;

/** The thread runs this file, which stays a separate chunk only if it is imported dynamically. */
export function startRenderThread(): Worker {
  return new Worker(import.meta.filename, {
    workerData: role,
    execArgv: [],
    resourceLimits: { maxOldGenerationSizeMb: maxHeapMegabytes },
  });
}

if (workerData === role && parentPort) {
  const { serveRenderer } = await import("./renderer.ts");
  serveRenderer(parentPort);
}
