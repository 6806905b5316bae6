// When a volume group fails over by itself, and under which lease.

import type { NodeId } from "../../../lib/index.ts";
import { fenceNoticeMs, minFenceAfterMs } from "../../spec/fencing-lease.ts";
import { type ServiceSpec, stopTimeMs } from "../../spec/index.ts";
import type { ReplicationSpec } from "../../spec/storage/protection-spec.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Observations } from "../observations.ts";
import { describeData } from "../volumes/storage.ts";
import { locationOn } from "./groups.ts";
import { findPinnedStorage, standbyProblem } from "./standby-rules.ts";
import type { VolumeGroup } from "./volume-group.ts";

type Cluster = { readonly state: ClusterState; readonly observations: Observations };

/** With fewer voters, a lease would stop the tasks whenever one other node is down. */
const minVoters = 3;

/** The lease that lets all these services stop in time. Undefined if failover is manual. */
export function groupLeaseMs(
  { copies }: ReplicationSpec,
  services: readonly ServiceSpec[],
  voters: number,
): number | undefined {
  if (copies.failover === "manual" || copies.count < 2 || voters < minVoters) return undefined;
  const aftersMs = services.flatMap(({ template, failover }) => [
    minFenceAfterMs + stopTimeMs(template),
    failover?.afterMs ?? 0,
  ]);
  return Math.max(minFenceAfterMs, ...aftersMs) - fenceNoticeMs;
}

/** Whether the primary was removed, or has reported that its pool is gone. */
export function isPrimaryLost(state: ClusterState, { volumes, primary }: VolumeGroup): boolean {
  return volumes.some((name) => locationOn(state, name, primary)?.lost !== undefined);
}

/** The standbys that are in sync, and could run the tasks now. */
export function failoverCandidates(cluster: Cluster, group: VolumeGroup): readonly NodeId[] {
  return group.inSync.filter((node) => standbyProblem(cluster, group, node) === undefined);
}

/** Why the group would not fail over by itself if its primary failed now, as a clause. */
export function failoverProblem(cluster: Cluster, group: VolumeGroup): string | undefined {
  const { policy, fence, inSync } = group;
  if (policy.copies.count < 2) return "it has one copy";
  if (policy.copies.failover === "manual") return "its failover is set to manual";
  const pinned = findPinnedStorage(cluster.state, group);
  if (pinned !== undefined)
    return `${pinned.service} also needs ${describeData(pinned.name)}, which would stay behind`;
  const [standby] = inSync;
  if (standby === undefined) return "no standby is in sync";
  if (fence === undefined) return `the cluster has fewer than ${minVoters} voters`;
  if (!fence.isConfirmed) return "its primary has not confirmed the fencing lease";
  if (failoverCandidates(cluster, group).length > 0) return undefined;
  const name = cluster.state.nodes.get(standby)?.name;
  return `the standby ${name} cannot take over: ${standbyProblem(cluster, group, standby)}`;
}
