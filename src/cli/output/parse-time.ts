import { CliError } from "../session/cli-error.ts";
import { parseDurationFlag } from "../session/duration.ts";

const localTime =
  /^(?:(today|yesterday|\d{4}-\d{2}-\d{2}) +)?([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/;
const timeAgo = /^(\d+) *(?=([smhdw]))(?:[smhdw]|(?:sec|second|min|minute|hour|day|week)s?) +ago$/;
const duration = /^(?:[\d.]+[a-zµ]+)+$/;
/** RFC 3339 allows a space for the `T`, as `date --rfc-3339` prints it. */
const timestamp = /^(\d{4}-\d{2}-\d{2})(?:T| (?=[\d:.]+(?:Z|[+-]\d{2}:\d{2})$))(.+)$/;

/**
 * Parses the value of `--at`, `--since` or `--until`: RFC 3339, an age (`10m`, `-10m`, `10 minutes
 * ago`), or a local `14:05` or `14:05:07`, which may follow a date, `today` or `yesterday`. A bare
 * time of day in the future means yesterday.
 */
export function parseTimeFlag(flag: string, text: string, nowMs: number): number {
  const ms = parseTime(flag, text, nowMs);
  if (!Number.isNaN(new Date(ms).getTime())) return ms;
  throw new CliError(
    "usage",
    `${flag}: invalid time "${text}". Write 2h, 14:05, "yesterday 18:00" or 2026-01-31T14:05:00Z`,
  );
}

function parseTime(flag: string, text: string, nowMs: number): number {
  if (duration.test(text)) return nowMs - parseDurationFlag(flag, text);
  if (text.startsWith("-")) return nowMs - parseDurationFlag(flag, text.slice(1));
  const ago = timeAgo.exec(text);
  if (ago !== null) return nowMs - parseDurationFlag(flag, `${ago[1]}${ago[2]}`);
  const [, date, time] = timestamp.exec(text) ?? [];
  if (date === undefined) return parseLocalTime(text, nowMs);
  return isCalendarDate(date) ? Date.parse(`${date}T${time}`) : Number.NaN;
}

/** `Date` would turn February 30 into a day in March. */
function isCalendarDate(date: string): boolean {
  return new Date(date).getUTCDate() === Number(date.slice(-2));
}

function parseLocalTime(text: string, nowMs: number): number {
  const [, day = "", hours, minutes, seconds = 0] = localTime.exec(text) ?? [];
  const isDate = /^\d/.test(day);
  const at = new Date(isDate ? `${day}T12:00` : nowMs);
  if (hours === undefined || (isDate && !isCalendarDate(day))) return Number.NaN;
  at.setHours(Number(hours), Number(minutes), Number(seconds), 0);
  if (day === "yesterday" || (day === "" && at.getTime() > nowMs)) at.setDate(at.getDate() - 1);
  return at.getTime();
}

/** Refuses a future time, with which a restore would select the data from after the accident. */
export function parseAtFlag(text: string, nowMs: number): number {
  const atMs = parseTimeFlag("--at", text, nowMs);
  if (atMs <= nowMs) return atMs;
  throw new CliError(
    "usage",
    `--at: "${text}" is in the future. Check the date, the time zone and this host's clock.`,
  );
}
