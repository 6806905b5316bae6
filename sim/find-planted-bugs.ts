import type { SeedFailure, SimJob } from "./job.ts";
import { runJobs } from "./pool.ts";
import type { PlantedBug, Simulation } from "./simulations.ts";

export type BugSearch = {
  readonly bug: PlantedBug;
  readonly runs: number;
  readonly failure: SeedFailure | undefined;
};

type SearchOptions = {
  readonly threads: number;
  /** A bug can break several invariants. If set, the search goes on until its own check fails. */
  readonly requiresSection?: boolean;
  onResult(search: BugSearch): void;
};

/** Runs each planted bug on the seeds from 1 until one fails or its budget is spent. */
export async function findPlantedBugs(
  { name: simulation, bugs }: Pick<Simulation, "name" | "bugs">,
  { threads, requiresSection = false, onResult }: SearchOptions,
): Promise<void> {
  // Start the longest searches first, so that the threads finish together.
  const jobs = bugs
    .toSorted((left, right) => right.seeds - left.seeds)
    .map(({ name, seeds }): SimJob => ({ simulation, first: 1, count: seeds, bug: name }));
  while (jobs.length > 0) {
    await runJobs(jobs.splice(0), {
      threads,
      onResult: ({ job, runs, failure }) => {
        const bug = bugs.find(({ name }) => name === job.bug);
        if (bug === undefined) return true;
        const isOtherCheck = failure !== undefined && !failure.why.startsWith(`${bug.section}:`);
        if (requiresSection && isOtherCheck && failure.seed < bug.seeds)
          jobs.push({ ...job, first: failure.seed + 1, count: bug.seeds - failure.seed });
        else onResult({ bug, runs: job.first - 1 + runs, failure });
        return true;
      },
    });
  }
}
