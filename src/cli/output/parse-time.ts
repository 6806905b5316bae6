import { CliError } from "../session/cli-error.ts";
import { parseDurationFlag } from "../session/duration.ts";

/**
 * Parses a past time: RFC 3339, `-10m`, or a local `14:05` or `14:05:07`. A time of day in the
 * future means yesterday.
 */
export function parseTimeFlag(flag: string, text: string, nowMs: number): number {
  if (text.startsWith("-")) return nowMs - parseDurationFlag(flag, text.slice(1));
  const clock = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/.exec(text);
  if (clock !== null) {
    const at = new Date(nowMs);
    at.setHours(Number(clock[1]), Number(clock[2]), Number(clock[3] ?? 0), 0);
    if (at.getTime() > nowMs) at.setDate(at.getDate() - 1);
    return at.getTime();
  }
  const ms = /^\d{4}-\d{2}-\d{2}T/.test(text) ? Date.parse(text) : Number.NaN;
  if (!Number.isNaN(ms)) return ms;
  throw new CliError(
    "usage",
    `${flag}: invalid time "${text}". Write 2026-01-31T14:05:00Z, 14:05 or -10m`,
  );
}

/** Parses a past time or, as in Compose, a duration such as `10m`. */
export function parseSinceFlag(flag: string, text: string, nowMs: number): number {
  return /^(?:[\d.]+[a-zµ]+)+$/.test(text)
    ? nowMs - parseDurationFlag(flag, text)
    : parseTimeFlag(flag, text, nowMs);
}
