// Keeps `max_loss` while a lease is extended. The tasks then write without a daemon, which would
// send their snapshots and take a lagging standby out of sync. See docs/design/storage.md.

import type { NodeId } from "../../../lib/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Observations } from "../observations.ts";
import { leaseExtensionMs } from "../task-lease.ts";
import { groupsOf } from "./groups.ts";
import { poolStatusOf } from "./standby-rules.ts";
import type { VolumeGroup } from "./volume-group.ts";

type Cluster = { readonly state: ClusterState; readonly observations: Observations };

/**
 * Whether a standby that is recorded as in sync may lack more than `max_loss` of writes. No other
 * node can tell how much of an extension the tasks have used, so all of it counts.
 */
export function mayExceedMaxLoss({ state, observations }: Cluster, group: VolumeGroup): boolean {
  const { fence, leaseExtension, primary, isActive, policy } = group;
  const extensionMs = Math.max(leaseExtension?.durationMs ?? 0, leaseExtensionMs(state, primary));
  if (extensionMs === 0 || fence === undefined || !isActive) return false;
  const unreplicatedMs = extensionMs + fence.leaseMs;
  return listReportedLags(observations, group).some(
    (lagMs) => lagMs + unreplicatedMs > policy.copies.maxLossMs,
  );
}

/**
 * Whether the primary has found each standby in `inSync` to be within `max_loss`. After a restart,
 * the set is that of the previous daemon, so the extension has to stay until then.
 */
export function isInSyncVerified(observations: Observations, group: VolumeGroup): boolean {
  if (group.fence === undefined || !group.isActive) return true;
  const { maxLossMs } = group.policy.copies;
  return listReportedLags(observations, group).every((lagMs) => lagMs <= maxLossMs);
}

/** Whether {@link isInSyncVerified} holds for all groups of a primary. */
export function areGroupsVerified({ state, observations }: Cluster, node: NodeId): boolean {
  return groupsOf(state)
    .values()
    .every((group) => group.primary !== node || isInSyncVerified(observations, group));
}

/** The lag of each standby in sync, by the primary's last report. Infinity if it is unknown. */
function listReportedLags(observations: Observations, group: VolumeGroup): readonly number[] {
  const links = poolStatusOf(observations, group, group.primary)?.standbys ?? [];
  return group.inSync.map((id) => links.find(({ node }) => node === id)?.lagMs ?? Infinity);
}
