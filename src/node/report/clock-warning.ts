// The node warning for clock skew.

import { formatDuration } from "../../lib/units.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";

/** More skew than this affects certificates, tokens and schedules. */
export const clockSkewWarningMs = 30_000;

/** `aheadMs` is this node's offset from the other nodes' clocks. */
export function clockWarnings(aheadMs: number): readonly NodeWarning[] {
  if (Math.abs(aheadMs) < clockSkewWarningMs) return [];
  return [
    nodeWarning(
      "clock_wrong",
      (node = "this machine") =>
        `the clock of ${node} is ${formatDuration(aheadMs)} ${aheadMs > 0 ? "ahead of" : "behind"} the other nodes, which affects tokens, certificates, schedules and event times`,
      { remedy: "Synchronize it with NTP" },
    ),
  ];
}
