// Runs a range of seeds in parallel and adds up their statistics.

import { addTotals, type SeedFailure } from "./job.ts";
import { runJobs } from "./pool.ts";
import type { Totals } from "./simulations.ts";

const maxSeedsInJob = 20;

export type SeedsResult = {
  readonly runs: number;
  readonly cpuMs: number;
  readonly totals: Totals;
  /** The first failure, which ends the search. */
  readonly failure: SeedFailure | undefined;
};

type SeedsOptions = {
  readonly count: number;
  readonly threads: number;
  /** Called after each job with the number of seeds passed. */
  readonly onProgress?: (runs: number) => void;
};

/** Runs `count` seeds from `first` on, on several threads, until one fails. */
export async function runSeeds(
  simulation: string,
  first: number,
  { count, threads, onProgress }: SeedsOptions,
): Promise<SeedsResult> {
  let totals: Totals = {};
  let runs = 0;
  let cpuMs = 0;
  let failure: SeedFailure | undefined;
  // Spread even a small number of seeds over all threads.
  const seedsInJob = Math.min(maxSeedsInJob, Math.ceil(count / threads));
  const jobs = Array.from({ length: Math.ceil(count / seedsInJob) }, (_, position) => {
    const begin = first + position * seedsInJob;
    return { simulation, first: begin, count: Math.min(seedsInJob, first + count - begin) };
  });
  await runJobs(jobs, {
    threads: Math.min(threads, jobs.length),
    onResult: (result) => {
      totals = addTotals(totals, result.totals);
      runs += result.runs;
      cpuMs += result.cpuMs;
      failure ??= result.failure;
      if (failure === undefined) onProgress?.(runs);
      return failure === undefined;
    },
  });
  return { runs, cpuMs, totals, failure };
}
