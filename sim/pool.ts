// Runs simulation jobs on a pool of worker threads.

import { availableParallelism } from "node:os";
import { Worker } from "node:worker_threads";
import type { SimJob, SimJobResult } from "./job.ts";

/**
 * A worker whose heap exceeds this is replaced. Simulated crashes never abort their signals, so the
 * listeners keep whole worlds alive.
 */
const maxHeapBytes = 512 * 2 ** 20;

/** One worker thread per core. */
export function defaultThreads(): number {
  return availableParallelism();
}

/**
 * Runs jobs and reports each result in completion order. Starts no further jobs once `onResult`
 * returns false.
 */
export async function runJobs(
  jobs: Iterable<SimJob>,
  { threads, onResult }: { readonly threads: number; onResult(result: SimJobResult): boolean },
): Promise<void> {
  const queue = jobs[Symbol.iterator]();
  let isStopped = false;
  const work = async () => {
    let worker = newWorker();
    try {
      while (!isStopped) {
        const next = queue.next();
        if (next.done === true) return;
        const result = await runOne(worker, next.value);
        if (!isStopped && !onResult(result)) isStopped = true;
        if (isStopped || result.heapBytes < maxHeapBytes) continue;
        await worker.terminate();
        worker = newWorker();
      }
    } finally {
      await worker.terminate();
    }
  };
  await Promise.all(Array.from({ length: threads }, work));
}

function newWorker(): Worker {
  return new Worker(new URL("./worker.ts", import.meta.url));
}

function runOne(worker: Worker, job: SimJob): Promise<SimJobResult> {
  const { promise, resolve, reject } = Promise.withResolvers<SimJobResult>();
  worker.once("message", resolve);
  worker.once("error", reject);
  worker.postMessage(job);
  return promise.finally(() => worker.removeListener("error", reject));
}
