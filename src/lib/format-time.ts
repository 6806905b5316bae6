// biome-ignore-all lint/style/noRestrictedGlobals: formats the given times and reads no clock

/** Formats a timestamp as RFC 3339 in UTC. */
export function formatIsoTime(ms: number): string {
  return new Date(ms).toISOString();
}

/** Returns NaN for invalid text. */
export function parseIsoTime(text: string): number {
  return Date.parse(text);
}

/** Formats a local time as `14:05:07`, with the date if it is 12 hours or more from now. */
export function formatLocalTime(time: string | number, nowMs: number): string {
  const at = new Date(time);
  const pad = (value: number) => String(value).padStart(2, "0");
  const clock = [at.getHours(), at.getMinutes(), at.getSeconds()].map(pad).join(":");
  if (Math.abs(nowMs - at.getTime()) < 43_200_000) return clock;
  return `${at.getFullYear()}-${pad(at.getMonth() + 1)}-${pad(at.getDate())} ${clock}`;
}
