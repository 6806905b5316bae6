const units = [
  { name: "days", ms: 86_400_000 },
  { name: "h", ms: 3_600_000 },
  { name: "min", ms: 60_000 },
] as const;

/** `2.5 s`, `12 min`, `8 h`: in the largest unit of which there are two. */
export function spanText(ms: number): string {
  const length = Math.abs(ms);
  const unit = units.find((each) => length >= 2 * each.ms);
  if (unit !== undefined) return `${Math.round(length / unit.ms)} ${unit.name}`;
  const seconds = length / 1_000;
  return `${seconds < 10 ? seconds.toFixed(1) : Math.round(seconds)} s`;
}
