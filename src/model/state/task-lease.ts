// Decides which tasks run under a fencing lease, and how long it is.
// See docs/design/scheduling.md#fencing.

import type { NodeId } from "../../lib/index.ts";
import { leaseMs, minLeaseMs } from "../spec/fencing-lease.ts";
import { hasStableNames } from "../spec/pods/pod-update.ts";
import { type ClusterState, defaultMaxVoters, templateOf } from "./cluster-state.ts";
import { groupsOfTask } from "./replication/groups.ts";
import type { Task } from "./task.ts";
import { isConfinedTo, soleWriterStorage } from "./volumes/sole-writer.ts";
import { claimedStorage, isExclusiveClaim } from "./volumes/storage-mounts.ts";

/** The shortest lease that a task's service, shared storage and volume groups ask for, if any does. */
export function leaseOfTask(state: ClusterState, task: Task): number | undefined {
  const spec = state.services.get(task.service)?.spec;
  const leases = [
    spec && leaseMs(spec),
    enforcedStorageLease(state, task),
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
  if (enforcedStorageLease(state, task) !== undefined) return true;
  return spec !== undefined && leaseMs(spec) !== undefined;
}

/** A node enforces a lease before it is recorded, and until its end is recorded. */
function enforcedStorageLease(state: ClusterState, task: Task): number | undefined {
  if (task.claimLeaseMs !== undefined || !mayChangeLease(task)) return task.claimLeaseMs;
  return storageLeaseOf(state, task);
}

/** Whether the task's node has to record that it gains or loses its lease on shared storage. */
export function hasOutdatedLease(state: ClusterState, task: Task): boolean {
  return mayChangeLease(task) && task.claimLeaseMs !== storageLeaseOf(state, task);
}

function mayChangeLease({ desired, result }: Task): boolean {
  return desired === "running" && result === undefined;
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
 * The lease that a task needs as the only writer of shared storage, which no location keeps a
 * successor away from. The leader relies only on the one that the task records, so that it agrees
 * with a partitioned node. A task that would not be replaced anyway gets none, and keeps running
 * without a quorum.
 */
export function storageLeaseOf(state: ClusterState, task: Task): number | undefined {
  const [spec, template] = [state.services.get(task.service)?.spec, templateOf(state, task)];
  if (!template || spec?.mode.kind !== "replicated" || !canHaveThreeVoters(state)) return undefined;
  if (template.sandbox === undefined) {
    const isSoleWriter = soleWriterStorage(state, spec, template, task).length > 0;
    return isSoleWriter && !isConfinedTo(state, spec, task.nodeId)
      ? minLeaseMs(template)
      : undefined;
  }
  const hasSharedClaim = claimedStorage(state, spec, template, task.slot).some(
    (mount) => mount.isShared && isExclusiveClaim(mount),
  );
  return hasSharedClaim && !hasStableNames(spec) ? minLeaseMs(template) : undefined;
}
