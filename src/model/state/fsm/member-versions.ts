// Finds the members that keep the cluster from a higher version.

import type { ClusterNode, ClusterState } from "../cluster-state.ts";
import type { Observations } from "../observations.ts";
import { clusterVersionOf } from "./cluster-version.ts";

export type VersionInputs = { readonly state: ClusterState; readonly observations: Observations };

/**
 * The members that do not report support for a cluster version, including those without a report.
 */
export function membersBelowVersion(
  rules: number,
  { state, observations }: VersionInputs,
): readonly ClusterNode[] {
  return [...state.nodes.values()].filter(
    ({ id }) => clusterVersionOf(observations.reports.get(id) ?? {}) < rules,
  );
}

/** Returns a sentence that says how to reach a cluster version. */
export function upgradeRemedy(rules: number, inputs: VersionInputs): string {
  const missing = membersBelowVersion(rules, inputs).map(({ id, name }) => {
    const report = inputs.observations.reports.get(id);
    return `${name} (${report === undefined ? "version unknown" : report.skeinVersion})`;
  });
  return missing.length === 0
    ? "All nodes have just been upgraded: try again."
    : `Upgrade first: ${missing.join(", ")}.`;
}
