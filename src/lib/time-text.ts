// biome-ignore-all lint/style/noRestrictedGlobals: formats the given times and reads no clock

/** RFC 3339 in UTC. */
export function timeText(ms: number): string {
  return new Date(ms).toISOString();
}

/** `14:05:07` in the reader's time zone, with the date where it is not of the last hours. */
export function clockText(time: string | number, nowMs: number): string {
  const at = new Date(time);
  const two = (value: number) => String(value).padStart(2, "0");
  const clock = [at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(":");
  if (Math.abs(nowMs - at.getTime()) < 43_200_000) return clock;
  return `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())} ${clock}`;
}
