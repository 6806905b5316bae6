// The times of a job's schedule. It may have several, or none if the job runs only on request.

import { parseCron } from "./cron.ts";
import { lastDueMs, nextDueMs } from "./cron-time.ts";
import type { ScheduleSpec } from "./service-spec.ts";

/** Long enough for a new leader to start a run that is due. */
export const missedAfterMs = 60_000;

function parseTimes({ more = [], ...first }: ScheduleSpec) {
  return [first, ...more].flatMap((time) => {
    const parsed = parseCron(time.cron);
    return parsed.kind === "invalid" ? [] : { ...time, cron: parsed.cron };
  });
}

/** Infinite if the job is never due again. */
export function nextScheduledMs(schedule: ScheduleSpec, afterMs: number): number {
  const all = parseTimes(schedule).map(({ cron, timezone }) => nextDueMs(cron, timezone, afterMs));
  return Math.min(...all.filter((dueMs) => dueMs !== undefined));
}

/** The last due time of each of its times within a period, the latest first. */
export function listDueTimes(schedule: ScheduleSpec, period: Parameters<typeof lastDueMs>[2]) {
  return parseTimes(schedule)
    .flatMap(({ cron, timezone, queuesRun, skipsMissed }) => {
      const due = lastDueMs(cron, timezone, period);
      return due === undefined ? [] : { ...due, queuesRun, skipsMissed };
    })
    .sort((a, b) => b.dueMs - a.dueMs);
}
