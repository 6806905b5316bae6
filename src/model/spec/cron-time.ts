// Computes the due times of a cron schedule in a time zone, including DST transitions.

import type { Cron } from "./cron.ts";

const minuteMs = 60_000;
const dayMs = 86_400_000;
/** Search limit: the next 29 February can be eight years away. */
const maxDays = 366 * 9;

/** Whether this host knows the time zone. */
export function isTimeZone(name: string): boolean {
  try {
    getFormatter(name);
    return /^[A-Za-z][\w+/-]{0,63}$/.test(name);
  } catch {
    return false;
  }
}

/**
 * Returns the first due time after `afterMs` in Unix ms, or undefined if there is none in nine
 * years. A time that DST skips is shifted forward by the length of the gap. A time that DST repeats
 * is due only at its first occurrence, unless the schedule runs every hour.
 */
export function nextDueMs(cron: Cron, timeZone: string, afterMs: number): number | undefined {
  const localMs = afterMs + offsetMs(timeZone, afterMs);
  const firstDay = Math.floor(localMs / dayMs) - 1;
  for (let day = firstDay; day < firstDay + maxDays; day += 1) {
    if (!isDueDay(cron, day)) continue;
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

function isDueDay(cron: Cron, day: number): boolean {
  const { month, dayOfMonth } = civilFromDays(day);
  if (!cron.months.has(month)) return false;
  // The 1st of January 1970 was a Thursday.
  const isWeekday = cron.daysOfWeek.has((((day + 4) % 7) + 7) % 7);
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

const formatters = new Map<string, Intl.DateTimeFormat>();

function getFormatter(timeZone: string): Intl.DateTimeFormat {
  const cached = formatters.get(timeZone);
  if (cached !== undefined) return cached;
  const formatter = new Intl.DateTimeFormat("en-US", {
    timeZone,
    hourCycle: "h23",
    year: "numeric",
    month: "numeric",
    day: "numeric",
    hour: "numeric",
    minute: "numeric",
    second: "numeric",
    era: "short",
  });
  formatters.set(timeZone, formatter);
  return formatter;
}

/** The zone's UTC offset at the given time. */
function offsetMs(timeZone: string, timeMs: number): number {
  if (timeZone === "UTC") return 0;
  const numbers = new Map<string, number>();
  for (const { type, value } of getFormatter(timeZone).formatToParts(timeMs)) {
    numbers.set(type, Number(value));
  }
  const part = (type: string) => numbers.get(type) ?? 0;
  const seconds = part("hour") * 3_600 + part("minute") * 60 + part("second");
  const localMs = daysFromCivil(part("year"), part("month"), part("day")) * dayMs + seconds * 1_000;
  return localMs - Math.floor(timeMs / 1_000) * 1_000;
}

/** Converts days since 1970 to a Gregorian date (Hinnant's `civil_from_days`). */
function civilFromDays(days: number): { readonly month: number; readonly dayOfMonth: number } {
  const shifted = days + 719_468;
  const dayOfEra = shifted - Math.floor(shifted / 146_097) * 146_097;
  const yearOfEra = Math.floor(
    (dayOfEra -
      Math.floor(dayOfEra / 1_460) +
      Math.floor(dayOfEra / 36_524) -
      Math.floor(dayOfEra / 146_096)) /
      365,
  );
  const dayOfYear =
    dayOfEra - (365 * yearOfEra + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100));
  const shiftedMonth = Math.floor((5 * dayOfYear + 2) / 153);
  const dayOfMonth = dayOfYear - Math.floor((153 * shiftedMonth + 2) / 5) + 1;
  return { month: shiftedMonth < 10 ? shiftedMonth + 3 : shiftedMonth - 9, dayOfMonth };
}

function daysFromCivil(year: number, month: number, dayOfMonth: number): number {
  const shiftedYear = month <= 2 ? year - 1 : year;
  const era = Math.floor(shiftedYear / 400);
  const yearOfEra = shiftedYear - era * 400;
  const dayOfYear = Math.floor((153 * (month + (month > 2 ? -3 : 9)) + 2) / 5) + dayOfMonth - 1;
  const dayOfEra =
    yearOfEra * 365 + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100) + dayOfYear;
  return era * 146_097 + dayOfEra - 719_468;
}
