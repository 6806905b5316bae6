import { formatDuration } from "../../lib/units.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";

/** Certificates, tokens and schedules are judged by clocks: a larger difference makes itself felt. */
export const clockProblemMs = 30_000;

/** What `skein status` says of this machine's clock, by the difference to the others'. */
export function clockWarnings(aheadMs: number): readonly NodeWarning[] {
  if (Math.abs(aheadMs) < clockProblemMs) return [];
  return [
    nodeWarning(
      "clock_wrong",
      (node = "this machine") =>
        `the clock of ${node} is ${formatDuration(aheadMs)} ${aheadMs > 0 ? "ahead of" : "behind"} that of the others: tokens, certificates, schedules and the times of events go by it`,
      { remedy: "Set it by NTP" },
    ),
  ];
}
