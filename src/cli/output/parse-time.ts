import { CliError } from "../session/cli-error.ts";
import { parseDurationFlag } from "../session/duration.ts";

const localTime =
  /^(?:(today|yesterday|\d{4}-\d{2}-\d{2}) +)?([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/;
const timeAgo = /^(\d+) *(?=([smhdw]))(?:[smhdw]|(?:sec|second|min|minute|hour|day|week)s?) +ago$/;

/**
 * Parses a past time: RFC 3339, `-10m`, `10 minutes ago`, or a local `14:05` or `14:05:07`, which
 * may follow a date, `today` or `yesterday`. A bare time of day in the future means yesterday.
 */
export function parseTimeFlag(flag: string, text: string, nowMs: number): number {
  if (text.startsWith("-")) return nowMs - parseDurationFlag(flag, text.slice(1));
  const ago = timeAgo.exec(text);
  if (ago !== null) return nowMs - parseDurationFlag(flag, `${ago[1]}${ago[2]}`);
  const ms = /^\d{4}-\d{2}-\d{2}T/.test(text) ? Date.parse(text) : parseLocalTime(text, nowMs);
  if (!Number.isNaN(ms)) return ms;
  throw new CliError(
    "usage",
    `${flag}: invalid time "${text}". Write 2026-01-31T14:05:00Z, 14:05 or -10m`,
  );
}

function parseLocalTime(text: string, nowMs: number): number {
  const [, day = "", hours, minutes, seconds = 0] = localTime.exec(text) ?? [];
  const isDate = /^\d/.test(day);
  const at = new Date(isDate ? `${day}T12:00` : nowMs);
  // February 30 would become a day in March.
  if (hours === undefined || (isDate && at.getDate() !== Number(day.slice(-2)))) return Number.NaN;
  at.setHours(Number(hours), Number(minutes), Number(seconds), 0);
  if (day === "yesterday" || (day === "" && at.getTime() > nowMs)) at.setDate(at.getDate() - 1);
  return at.getTime();
}

/** Parses a past time or, as in Compose, a duration such as `10m`. */
export function parseSinceFlag(flag: string, text: string, nowMs: number): number {
  return /^(?:[\d.]+[a-zµ]+)+$/.test(text)
    ? nowMs - parseDurationFlag(flag, text)
    : parseTimeFlag(flag, text, nowMs);
}

/** Parses the `--at` of a restore. A future time would select the data from after the accident. */
export function parseRestoreTime(text: string, nowMs: number): number {
  const atMs = parseSinceFlag("--at", text, nowMs);
  if (atMs <= nowMs) return atMs;
  throw new CliError(
    "usage",
    `--at: "${text}" is in the future. Check the date, the time zone and this host's clock.`,
  );
}
