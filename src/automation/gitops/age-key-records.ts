// Tells the cluster's current age key from those that it has replaced.

import type { Automation } from "../../model/state/automation/automation.ts";
import { automationsOf } from "../../model/state/automation/records.ts";
import type { ClusterState } from "../../model/state/index.ts";

export function serialOf({ spec }: Pick<Automation<"ageKey">, "spec">): number {
  return spec.serial ?? 1;
}

export function findAgeKeyRecords(state: ClusterState) {
  const newestFirst = automationsOf(state, "ageKey").toSorted((a, b) => serialOf(b) - serialOf(a));
  const [current, ...old] = newestFirst;
  return { current, old };
}
