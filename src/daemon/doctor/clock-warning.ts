/** Certificates, tokens and schedules are judged by clocks: a larger difference makes itself felt. */
export const clockProblemMs = 30_000;

/** What `skein status` says of this machine's clock, by the difference to the others'. */
export function clockWarnings(aheadMs: number): readonly string[] {
  if (Math.abs(aheadMs) < clockProblemMs) return [];
  return [
    `the clock of this machine is ${spanText(aheadMs)} ${aheadMs > 0 ? "ahead of" : "behind"} that of the others: tokens, certificates, schedules and the times of events go by it. Set it by NTP`,
  ];
}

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
