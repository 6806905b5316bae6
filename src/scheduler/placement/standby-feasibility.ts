// Decides whether a standby could run the tasks of a volume group now.

import { type NodeId, taskId } from "../../lib/index.ts";
import { withoutKey } from "../../lib/persistent-map.ts";
import { atRevisionOfSlot } from "../../model/state/at-revision.ts";
import { templateResources } from "../../model/state/held-resources.ts";
import {
  memberStatus,
  type StorageMount,
  tasksOf,
  tasksOnNode,
  tasksWithVolumes,
  templateOf,
} from "../../model/state/index.ts";
import { usersOfGroup } from "../../model/state/replication/desired-groups.ts";
import { mountsWithoutTask } from "../../model/state/replication/evacuation.ts";
import { mayExceedMaxLoss } from "../../model/state/replication/extension-loss.ts";
import { minFencedVoters } from "../../model/state/replication/failover-rules.ts";
import {
  describePinnedStorage,
  findPinnedStorage,
  newPoolProblem,
  placementProblem,
  poolStatusOf,
} from "../../model/state/replication/standby-rules.ts";
import type { VolumeGroup } from "../../model/state/replication/volume-group.ts";
import { isShuttingDown } from "../../model/state/scheduling/shutdown.ts";
import type { RefusalCode } from "../explain/pending.ts";
import {
  defaultSchedulerSettings,
  SchedulerView,
  type SchedulerViewInput,
} from "../scheduler-view.ts";
import { createFeasibilityCheck, taskRequirements } from "./feasibility.ts";
import { NodeUsages } from "./node-usage.ts";
import { locateMounts } from "./storage-constraints.ts";

type Cluster = Pick<SchedulerViewInput, "state" | "observations">;

/** Why a node cannot keep a copy of a group now, as a clause about the node. */
export function copyProblem(cluster: Cluster, group: VolumeGroup, id: NodeId): string | undefined {
  const { observations } = cluster;
  const status = memberStatus(observations, id);
  const problem = placementProblem(cluster, group, id);
  if (problem !== undefined) return problem;
  if (status !== "alive") return status === "left" ? "it has shut down" : `it is ${status}`;
  if (isShuttingDown(cluster.state.nodes.get(id))) return "it is shutting down";
  if (group.retired.includes(id)) return "it is still deleting an earlier copy";
  if (poolStatusOf(observations, group, id) !== undefined) return undefined;
  const usedBytes = poolStatusOf(observations, group, group.primary)?.usedBytes ?? 0;
  return newPoolProblem(observations.reports.get(id)?.replication, usedBytes);
}

/** Why a node cannot take over a group and its tasks now, as a clause about the node. */
export function standbyProblem(
  cluster: Cluster,
  group: VolumeGroup,
  id: NodeId,
): string | undefined {
  const problem = copyProblem(cluster, group, id);
  if (problem !== undefined || id === group.primary) return problem;
  return findRefusal(cluster, group, id, usersOfGroup(cluster.state, group).mounts)?.message;
}

/** A node with one of these is unhealthy, and could not complete a move. */
const faultCodes: readonly RefusalCode[] = [
  "not_alive",
  "no_report",
  "engine_silent",
  "disk_unwritable",
];

/** Whether a replica has no task, as after a preemption, and its healthy primary refuses a new one. */
export function isDisplacedFromPrimary(cluster: Cluster, group: VolumeGroup): boolean {
  const { state } = cluster;
  const mounts = mountsWithoutTask(state, group);
  if (mounts.length === 0) return false;
  const view = viewFor(cluster, group);
  // A task that is stopping is about to free its capacity and ports.
  const isAnyStopping = tasksOnNode(state, group.primary).some(
    (task) => task.desired === "stopped" && !view.hasEnded(task),
  );
  if (isAnyStopping) return false;
  const refusal = findRefusal(cluster, group, group.primary, mounts);
  return refusal !== undefined && !faultCodes.includes(refusal.code);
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
  if (pinned !== undefined) return describePinnedStorage(pinned);
  const [standby] = inSync;
  if (standby === undefined) return "no standby is in sync";
  if (fence === undefined) return `the cluster has fewer than ${minFencedVoters} voters`;
  if (!fence.isConfirmed) return "its primary has not confirmed the fencing lease";
  if (mayExceedMaxLoss(cluster, group))
    return "a restart of its primary's daemon may have left more than max_loss of writes unreplicated";
  if (failoverCandidates(cluster, group).length > 0) return undefined;
  const name = cluster.state.nodes.get(standby)?.name;
  return `the standby ${name} cannot take over: ${standbyProblem(cluster, group, standby)}`;
}

const views = new WeakMap<Cluster, SchedulerView>();

/** Leaves out the group's own pods, which would otherwise repel their successors. */
function viewFor(cluster: Cluster, { volumes, primary }: VolumeGroup): SchedulerView {
  const { state, observations } = cluster;
  const fixed = {
    observations,
    now: 0,
    leaderSinceMs: 0,
    settings: defaultSchedulerSettings,
    assumesAcks: true,
  };
  const pods = tasksWithVolumes(state, { volumes, nodes: [primary] }).filter(
    (task) => templateOf(state, task)?.sandbox?.scheduling !== undefined,
  );
  if (pods.length === 0)
    return views.getOrInsertComputed(cluster, () => new SchedulerView({ ...fixed, state }));
  const tasks = pods.reduce((rest, { id }) => withoutKey(rest, id), state.tasks);
  return new SchedulerView({ ...fixed, state: { ...state, tasks } });
}

/** Places the replicas of these mounts on the node one by one, as if their data were there. */
function findRefusal(
  cluster: Cluster,
  group: VolumeGroup,
  id: NodeId,
  mounts: readonly StorageMount[],
) {
  const view = viewFor(cluster, group);
  const { state } = view;
  const [node, usages] = [view.node(id), new NodeUsages(view)];
  if (node === undefined) return undefined;
  const replicas = new Map(mounts.map((mount) => [`${mount.service}#${mount.slot}`, mount]));
  for (const [name, { service: key, slot }] of replicas) {
    const service = atRevisionOfSlot(cluster.state, { service: key, slot });
    if (service?.spec.mode.kind !== "replicated") continue;
    const { spec, revision } = service;
    const { template } = spec;
    const others = tasksOf(state, key).filter(
      (task) => task.nodeId === id && task.desired === "running",
    );
    const siblings = new Map([[id, others.length]]);
    const request = {
      service,
      template,
      slot,
      siblings,
      failures: new Map(),
      only: undefined,
      leaving: new Set<never>(),
    };
    // What remains are the paths that it only reads.
    const volumes = locateMounts(view, usages, { ...request, spec }).filter(
      ({ volume, wait }) =>
        wait === undefined && (volume === undefined || !state.storage?.has(volume)),
    );
    const needs = { ...taskRequirements(view, usages, request), volumes };
    const refusal = createFeasibilityCheck(view, usages, request, needs)(node);
    if (refusal !== undefined)
      return { code: refusal.code, message: `${key} does not fit there (${refusal.message})` };
    const task = {
      id: taskId(name),
      service: key,
      slot,
      revision,
      nodeId: id,
      desired: "running",
      createdAtMs: 0,
      reason: "",
    } as const;
    usages.add(task, templateResources(template));
  }
  return undefined;
}
