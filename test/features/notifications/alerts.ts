import type { PublicAlert } from "../../../src/model/state/automation/receiver.ts";

export function publicAlert(id: string, fields: Partial<PublicAlert> = {}): PublicAlert {
  return {
    id,
    severity: "broken",
    reason: "crash_loop",
    object: `service/shop/${id}`,
    namespace: "shop",
    sinceMs: 0,
    summary: "Its task keeps exiting with code 1.",
    ...fields,
  };
}
