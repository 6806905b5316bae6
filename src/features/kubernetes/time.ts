// Timestamps and ages, as the Kubernetes API writes them.
// biome-ignore-all lint/style/noRestrictedGlobals: these convert given times, and read no clock.

/** RFC 3339, to the second. */
export function formatTime(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");
}

/** Returns NaN for invalid text. */
export function parseTime(text: string): number {
  return Date.parse(text);
}

const seconds = { s: 1, m: 60, h: 3_600, d: 86_400, y: 365 * 86_400 };

/** The units in which an age is shown, from a number of seconds on. */
const ageFormats = [
  [8 * seconds.y, "y"],
  [2 * seconds.y, "y", "d"],
  [8 * seconds.d, "d"],
  [2 * seconds.d, "d", "h"],
  [8 * seconds.h, "h"],
  [3 * seconds.h, "h", "m"],
  [10 * seconds.m, "m"],
  [2 * seconds.m, "m", "s"],
] as const;

/** The time since a timestamp, as in a table's Age column: `5m12s`. */
export function formatAge(time: string | undefined, nowMs: number): string {
  if (!time) return "<unknown>";
  const age = Math.max(0, Math.floor((nowMs - parseTime(time)) / 1_000));
  const [, major = "s", minor] = ageFormats.find(([from]) => age >= from) ?? [];
  const rest = minor ? Math.floor((age % seconds[major]) / seconds[minor]) : 0;
  return `${Math.floor(age / seconds[major])}${major}${rest > 0 ? `${rest}${minor}` : ""}`;
}
