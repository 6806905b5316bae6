import { formatDuration } from "../../lib/units.ts";
import type { RolloutContext } from "./context.ts";

const progressIntervalMs = 2_000;
const sparseIntervalsMs = { first: 5_000, max: 120_000 };

/** Returns a reporter that prints each new step at once and throttles its progress updates. */
export function createProgressReporter({
  note,
  now,
}: RolloutContext): (step: string, progress?: string) => void {
  let last = { step: "", progress: "", atMs: 0 };
  return (step, progress = "") => {
    if (
      step === last.step &&
      (progress === last.progress || now() - last.atMs < progressIntervalMs)
    )
      return;
    last = { step, progress, atMs: now() };
    note(`${step}${progress}\n`);
  };
}

/** Returns a reporter for work that may take hours. The time between its lines doubles. */
export function createSparseReporter({ note, now }: RolloutContext): (activity: string) => void {
  const startMs = now();
  let dueMs = sparseIntervalsMs.first;
  return (activity) => {
    const elapsedMs = now() - startMs;
    if (elapsedMs < dueMs) return;
    dueMs = elapsedMs + Math.min(elapsedMs, sparseIntervalsMs.max);
    note(`${activity}, after ${formatDuration(elapsedMs)}\n`);
  };
}
