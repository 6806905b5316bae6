// Which clusters this release can work in, and how an older one gets there.

import { previousRelease } from "../../../lib/releases.ts";
import { clusterVersionOf } from "./cluster-version.ts";

/** The cluster version of {@link previousRelease}. Below it, a daemon only replicates the log. */
export const minClusterVersion = 10;

/** Whether controllers may act on the state. An empty state has the initial version. */
export function isOperable(state: Parameters<typeof clusterVersionOf>[0]): boolean {
  return clusterVersionOf(state) >= minClusterVersion;
}

export const rollingUpgradeRule = `a rolling upgrade needs Skein ${previousRelease} or newer on every node`;

/** The remedy for a cluster of a release before {@link previousRelease}. */
export const upgradePaths = `Either upgrade the cluster to Skein ${previousRelease} first, with the CLI of that release. Or stop the daemon on every node, which leaves the containers running, and then install this release on each.`;
