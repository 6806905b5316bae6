// Computes the due times of a cron schedule in a time zone, including DST transitions.

import type { Cron } from "./cron.ts";
import { resolveTimeZone } from "./time-zone.ts";

const minuteMs = 60_000;
const dayMs = 86_400_000;
/** Search limit: the next 29 February can be eight years away. */
const maxDays = 366 * 9;
/** Temporal throws for a time beyond 8.64e15, which a very long deadline can reach. */
const maxTimeMs = 8e15;

/**
 * Returns the first due time after `afterMs` in Unix ms, or undefined if there is none in nine
 * years. A time that DST skips is shifted forward by the length of the gap. A time that DST repeats
 * is due only at its first occurrence, unless the schedule runs every hour.
 */
export function nextDueMs(cron: Cron, zoneName: string, afterMs: number): number | undefined {
  if (!(Math.abs(afterMs) < maxTimeMs)) return undefined;
  const timeZone = resolveTimeZone(zoneName);
  const localMs = afterMs + offsetMs(timeZone, afterMs);
  const firstDay = Math.floor(localMs / dayMs) - 1;
  for (const day of listDueDays(cron, firstDay)) {
    const due = findFirstDueOnDay(cron, timeZone, { day, afterMs });
    if (due !== undefined) return due;
  }
  return undefined;
}

/** Returns the last due time in `(afterMs, untilMs]` and the number of due times found. */
export function lastDueMs(
  cron: Cron,
  timeZone: string,
  { afterMs, untilMs }: { readonly afterMs: number; readonly untilMs: number },
): { readonly dueMs: number; readonly count: number } | undefined {
  let found: { readonly dueMs: number; readonly count: number } | undefined;
  // After a long outage, scan only the last day, unless nothing was due in it.
  for (const fromMs of new Set([Math.max(afterMs, untilMs - dayMs), afterMs])) {
    let dueMs = nextDueMs(cron, timeZone, fromMs);
    while (dueMs !== undefined && dueMs <= untilMs) {
      found = { dueMs, count: (found?.count ?? 0) + 1 };
      dueMs = nextDueMs(cron, timeZone, dueMs);
    }
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Yields days since 1970. Temporal is asked once per month, since a date costs microseconds. */
function* listDueDays(cron: Cron, firstDay: number): Generator<number> {
  const epoch = new Temporal.PlainDate(1970, 1, 1);
  for (let start = firstDay; start < firstDay + maxDays;) {
    const { month, day, dayOfWeek, daysInMonth } = epoch.add({ days: start });
    const daysLeft = daysInMonth - day + 1;
    if (cron.months.has(month)) {
      for (let i = 0; i < daysLeft; i += 1)
        if (isDueDay(cron, day + i, (dayOfWeek + i) % 7)) yield start + i;
    }
    start += daysLeft;
  }
}

function isDueDay(cron: Cron, dayOfMonth: number, dayOfWeek: number): boolean {
  const isWeekday = cron.daysOfWeek.has(dayOfWeek);
  const isMonthday = cron.daysOfMonth.has(dayOfMonth);
  if (cron.isAnyDayOfMonth || cron.isAnyDayOfWeek) return isWeekday && isMonthday;
  return isWeekday || isMonthday;
}

function findFirstDueOnDay(
  cron: Cron,
  timeZone: string,
  { day, afterMs }: { readonly day: number; readonly afterMs: number },
): number | undefined {
  const startMs = day * dayMs;
  const before = offsetMs(timeZone, startMs - dayMs);
  const after = offsetMs(timeZone, startMs + 2 * dayMs);
  const times: number[] = [];
  for (const hour of cron.hours) {
    const hourMs = startMs + hour * 60 * minuteMs;
    // Without a DST transition, hours that have passed can be skipped.
    if (before === after && hourMs + 60 * minuteMs - before <= afterMs) continue;
    for (const minute of cron.minutes) {
      const wallMs = hourMs + minute * minuteMs;
      if (before !== after)
        times.push(...resolveWallTime(cron, timeZone, wallMs, { before, after }));
      else if (wallMs - before > afterMs) return wallMs - before;
    }
  }
  return times.sort((a, b) => a - b).find((timeMs) => timeMs > afterMs);
}

/** Converts a wall-clock time to its instants on a day that may have a DST transition. */
function resolveWallTime(
  { isEveryHour }: Cron,
  timeZone: string,
  wallMs: number,
  { before, after }: { readonly before: number; readonly after: number },
): readonly number[] {
  const times = [wallMs - before, wallMs - after]
    .filter((timeMs) => timeMs + offsetMs(timeZone, timeMs) === wallMs)
    .sort((a, b) => a - b);
  if (isEveryHour) return times;
  return [times[0] ?? wallMs - before];
}

/** The zone's UTC offset at the given time. */
function offsetMs(timeZone: string, timeMs: number): number {
  if (timeZone === "UTC") return 0;
  const instant = Temporal.Instant.fromEpochMilliseconds(Math.floor(timeMs));
  return instant.toZonedDateTimeISO(timeZone).offsetNanoseconds / 1e6;
}
