// Disk generations: a counter on each node's disk that its peers remember, so that they can tell
// the current disk from an older copy of it. See docs/design/membership.md#stale-disks.

import { z } from "zod";

const runIdSchema = z.string().max(32);
const countSchema = z.int().nonnegative();

/**
 * One state of a node's disk. `run` is a random id of the daemon process that wrote it: two copies
 * of one disk reach the same counts, but in different runs.
 */
export const generationSchema = z.object({ run: runIdSchema, count: countSchema });
export type Generation = z.infer<typeof generationSchema>;

/** The generations that a disk has been through. Each run lasts until the next one begins. */
export const diskHistorySchema = z.object({
  count: countSchema,
  runs: z.array(z.object({ id: runIdSchema, firstCount: countSchema })).readonly(),
});
export type DiskHistory = z.infer<typeof diskHistorySchema>;

export const emptyHistory: DiskHistory = { count: 0, runs: [] };

const maxRuns = 64;

/** Undefined until the disk has its first generation. */
export function currentGeneration({ count, runs }: DiskHistory): Generation | undefined {
  const run = runs.at(-1);
  return run === undefined ? undefined : { run: run.id, count };
}

export function withNextGeneration(history: DiskHistory, run: string): DiskHistory {
  const count = history.count + 1;
  if (history.runs.at(-1)?.id === run) return { count, runs: history.runs };
  return { count, runs: [...history.runs, { id: run, firstCount: count }].slice(-maxRuns) };
}

/** Whether another copy of the disk has reached a generation that this one has not been through. */
export function lacksGeneration(history: DiskHistory, known: Generation): boolean {
  if (known.count > history.count) return true;
  const run = history.runs.findLast(({ firstCount }) => firstCount <= known.count);
  // A peer that was away for long remembers a run that the history has dropped. That proves nothing.
  if (run === undefined) return false;
  return run.id !== known.run;
}
