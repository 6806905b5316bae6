import { getHeapStatistics } from "node:v8";
import { messageOf } from "../src/lib/index.ts";
import { findByName, simulations, type Totals } from "./simulations.ts";

/** A range of seeds that one worker runs in order, stopping at the first failure. */
export type SimJob = {
  /** The name of the simulation. */
  readonly simulation: string;
  readonly first: number;
  readonly count: number;
  /** The name of the bug to plant. */
  readonly bug?: string;
};

export type SeedFailure = { readonly seed: number; readonly why: string; readonly stack: string };

export type SimJobResult = {
  readonly job: SimJob;
  readonly runs: number;
  readonly cpuMs: number;
  /** Heap usage of the worker after the job. */
  readonly heapBytes: number;
  readonly totals: Totals;
  readonly failure: SeedFailure | undefined;
};

export async function runJob(job: SimJob): Promise<SimJobResult> {
  const simulation = findByName(simulations, job.simulation);
  const startCpu = process.threadCpuUsage();
  let totals: Totals = {};
  let runs = 0;
  let failure: SeedFailure | undefined;
  // Outside the try block, so that a bug that cannot be planted does not count as found.
  if (job.bug !== undefined) await simulation.prepare(job.bug);
  for (let seed = job.first; seed < job.first + job.count && failure === undefined; seed += 1) {
    runs += 1;
    try {
      totals = addTotals(totals, await simulation.run({ seed, bug: job.bug }));
    } catch (error) {
      const stack = error instanceof Error ? (error.stack ?? "") : "";
      failure = { seed, why: messageOf(error), stack };
    }
  }
  const { user, system } = process.threadCpuUsage(startCpu);
  const { used_heap_size: heapBytes } = getHeapStatistics();
  return { job, runs, cpuMs: (user + system) / 1_000, heapBytes, totals, failure };
}

export function addTotals(left: Totals, right: Totals): Totals {
  const sums = Object.entries(right).map(([name, value]) => [name, (left[name] ?? 0) + value]);
  return { ...left, ...Object.fromEntries(sums) };
}
