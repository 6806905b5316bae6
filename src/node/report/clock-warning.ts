import { formatDuration } from "../../lib/units.ts";

/** Certificates, tokens and schedules are judged by clocks: a larger difference makes itself felt. */
export const clockProblemMs = 30_000;

/** What `skein status` says of this machine's clock, by the difference to the others'. */
export function clockWarnings(aheadMs: number): readonly string[] {
  if (Math.abs(aheadMs) < clockProblemMs) return [];
  return [
    `the clock of this machine is ${formatDuration(aheadMs)} ${aheadMs > 0 ? "ahead of" : "behind"} that of the others: tokens, certificates, schedules and the times of events go by it. Set it by NTP`,
  ];
}
