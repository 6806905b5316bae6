import type { SeedFailure, SimJob } from "./job.ts";
import { runJobs } from "./pool.ts";
import { findByName, type PlantedBug, type Simulation } from "./simulations.ts";

export type BugSearch = {
  readonly bug: PlantedBug;
  /** The first failure that shows the bug. Undefined if no seed has one. */
  readonly failure: SeedFailure | undefined;
};

type SearchOptions = {
  readonly threads: number;
  /** The seeds to try for a bug. By default, those from 1 to its budget. */
  readonly seedsOf?: (bug: PlantedBug) => Pick<SimJob, "first" | "count">;
  onResult(search: BugSearch): void;
};

/** Runs each planted bug until a seed shows it or its seeds are spent. */
export async function findPlantedBugs(
  { name: simulation, bugs, requiresSection = false }: Simulation,
  { threads, seedsOf = ({ seeds }) => ({ first: 1, count: seeds }), onResult }: SearchOptions,
): Promise<void> {
  // Start the longest searches first, so that the threads finish together.
  const jobs = bugs
    .map((bug): SimJob => ({ simulation, bug: bug.name, ...seedsOf(bug) }))
    .toSorted((left, right) => right.count - left.count);
  while (jobs.length > 0) {
    await runJobs(jobs.splice(0), {
      threads,
      onResult: ({ job, runs, failure }) => {
        const bug = findByName(bugs, job.bug ?? "");
        const isShown = !requiresSection || failure?.why.startsWith(`${bug.section}:`);
        if (isShown) onResult({ bug, failure });
        else if (runs === job.count) onResult({ bug, failure: undefined });
        else jobs.push({ ...job, first: job.first + runs, count: job.count - runs });
        return true;
      },
    });
  }
}
