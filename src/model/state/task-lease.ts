// Decides which tasks run under a fencing lease, and how long it is.
// See docs/design/scheduling.md#fencing.

import type { NodeId } from "../../lib/index.ts";
import { leaseMs, minLeaseMs } from "../spec/fencing-lease.ts";
import { hasStableNames } from "../spec/pods/pod-update.ts";
import { type ClusterState, defaultMaxVoters, templateOf } from "./cluster-state.ts";
import { groupsOfTask } from "./replication/groups.ts";
import type { Task } from "./task.ts";
import { claimedStorage, isExclusiveClaim } from "./volumes/storage-mounts.ts";

/** The shortest lease that a task's service, claims and volume groups ask for, if any does. */
export function leaseOfTask(state: ClusterState, task: Task): number | undefined {
  const spec = state.services.get(task.service)?.spec;
  const leases = [
    spec && leaseMs(spec),
    task.claimLeaseMs,
    ...groupsOfTask(state, task).map(({ fence }) => fence?.leaseMs),
  ].filter((each) => each !== undefined);
  return leases.length === 0 ? undefined : Math.min(...leases);
}

/**
 * Whether a task needs a lease for other reasons than its volume groups. The scheduler waits for
 * that lease, and knows nothing of a group's extension.
 */
export function hasOwnLease(state: ClusterState, task: Task): boolean {
  const spec = state.services.get(task.service)?.spec;
  return task.claimLeaseMs !== undefined || (spec !== undefined && leaseMs(spec) !== undefined);
}

/** A daemon that exits for an upgrade is back within this time, in either version. */
export const upgradeGraceMs = 60_000;

/** What the leader has to add to every lease on a node before it counts as expired. */
export function leaseExtensionMs({ nodes }: ClusterState, node: NodeId): number {
  return nodes.get(node)?.leaseExtension?.durationMs ?? 0;
}

/** A lease runs out from the entry that stops its task, or that begins a failover of its volumes. */
export function mayRenewLease(state: ClusterState, task: Task): boolean {
  return (
    task.desired === "running" &&
    groupsOfTask(state, task).every(
      ({ primary, operation }) => primary === task.nodeId && operation?.request.kind !== "failover",
    )
  );
}

/** Whether the cluster is large enough to keep its quorum when a node fails. */
function canHaveThreeVoters({ nodes, maxVoters = defaultMaxVoters }: ClusterState): boolean {
  return Math.min(nodes.size, maxVoters) >= 3;
}

/**
 * The lease of a new task with an exclusive claim on shared storage, which no location keeps a
 * successor away from. It is fixed at creation, so that a partitioned node and the leader agree on
 * it. A task that would not be replaced anyway gets none, and keeps running without a quorum.
 */
export function chooseClaimLease(state: ClusterState, task: Task): number | undefined {
  const [spec, template] = [state.services.get(task.service)?.spec, templateOf(state, task)];
  if (!template?.sandbox || spec?.mode.kind !== "replicated" || hasStableNames(spec))
    return undefined;
  const isNeeded = claimedStorage(state, spec, template, task.slot).some(
    (mount) => mount.isShared && isExclusiveClaim(mount),
  );
  return isNeeded && canHaveThreeVoters(state) ? minLeaseMs(template) : undefined;
}
