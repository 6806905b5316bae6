// Orders and divides the jobs of a run by how long their files took.

import { type PlannedJob, tierOf } from "./test-plan.ts";
import type { RecordedResult } from "./test-record.ts";

/** For a file that has no recorded duration. */
const typicalMs = { fast: 500, ci: 20_000, full: 60_000, long: 300_000 } as const;

/** The latest duration of each file, summed over its engines, in ms. */
export type Durations = ReadonlyMap<string, number>;

export function sumDurations(
  latest: readonly Pick<RecordedResult, "file" | "tookMs">[],
): Durations {
  const durations = new Map<string, number>();
  for (const { file, tookMs } of latest) durations.set(file, (durations.get(file) ?? 0) + tookMs);
  return durations;
}

function estimateMs({ files }: PlannedJob, durations: Durations): number {
  return files.reduce((sum, file) => sum + (durations.get(file) ?? typicalMs[tierOf(file)]), 0);
}

/** The longest job comes first, so that no long one is left running at the end. */
export function sortByDuration(
  jobs: readonly PlannedJob[],
  durations: Durations,
): readonly PlannedJob[] {
  return jobs.toSorted((a, b) => estimateMs(b, durations) - estimateMs(a, durations));
}

/**
 * The jobs of shard `i/n`; undefined if the text names no shard. Each job, from the longest down,
 * goes to the shard with the least work. All shards must get the same jobs and durations, so neither
 * may depend on the host.
 */
export function selectShard(
  jobs: readonly PlannedJob[],
  shard: string,
  durations: Durations,
): readonly PlannedJob[] | undefined {
  const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? [];
  if (index < 1 || index > count) return undefined;
  const loads: number[] = Array(count).fill(0);
  return sortByDuration(jobs, durations).filter((job) => {
    const leastMs = Math.min(...loads);
    const lightest = loads.indexOf(leastMs);
    // Other jobs run at least in pairs.
    loads[lightest] = leastMs + estimateMs(job, durations) * (job.phase === "alone" ? 2 : 1);
    return lightest === index - 1;
  });
}
