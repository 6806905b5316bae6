// Applies the steps that take a volume group's operation from one phase to the next.

import type { NodeId } from "../../../lib/index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import { type ApplyResult, accepted, rejected } from "../apply-result.ts";
import type { ClusterNode, ClusterState } from "../cluster-state.ts";
import { podIdentity } from "../objects/pod-identity.ts";
import { sameValue } from "../same-value.ts";
import { tasksWithVolumes } from "../volumes/volume-uses.ts";
import { usersOfGroup } from "./desired-groups.ts";
import {
  affectedVolumes,
  endOperation,
  relocateVolumes,
  withGroup,
  withoutEmptyLocations,
} from "./group-changes.ts";
import type { GroupChange } from "./group-commands.ts";
import { awaitsPool, describeGroup, isAncestor, isPromotable } from "./groups.ts";
import { describePinnedStorage, findPinnedStorage } from "./standby-rules.ts";
import { dissolveGroup, isCopyingOut } from "./unpool.ts";
import type { GroupOperation, SnapshotRef, VolumeGroup } from "./volume-group.ts";

/** A copy that has missed more epochs is treated as diverged. */
const maxOrigins = 64;
/** An outdated record skips this many epochs, because pools may have other data under their numbers. */
const skippedEpochs = 1_000;

type Step = Extract<GroupChange, { operation: number }>;
type Promotion = { readonly node: NodeId; readonly snapshot: SnapshotRef };

export function staleGroup(state: ClusterState, group: VolumeGroup): ApplyResult {
  return rejected(state, "stale", `The ${describeGroup(group)} has changed. Try again.`);
}

export function advanceOperation(state: ClusterState, group: VolumeGroup, step: Step): ApplyResult {
  const { operation } = group;
  const stale = staleGroup(state, group);
  if (operation?.id !== step.operation) return stale;
  const enter = (phase: GroupOperation["phase"]) =>
    accepted(withGroup(state, { ...group, operation: { ...operation, phase } }));
  switch (step.kind) {
    case "abort":
      return accepted(withGroup(state, endOperation(group, step.error)));
    case "stop": {
      if (operation.phase !== "preparing") return stale;
      // A deploy may have added such storage during a long first copy.
      const isLeaving = "to" in operation.request && operation.request.to !== group.primary;
      const pinned = isLeaving ? findPinnedStorage(state, group) : undefined;
      if (pinned !== undefined)
        return accepted(withGroup(state, endOperation(group, `${describePinnedStorage(pinned)}.`)));
      const conflict = findStopConflict(state, group);
      return conflict === undefined ? enter("stopping") : rejected(state, "conflict", conflict);
    }
    case "dissolve":
      return isCopyingOut(group) ? accepted(dissolveGroup(state, group)) : stale;
    case "fenced":
      return operation.phase === "fencing" ? enter("choosing") : stale;
    case "offer": {
      const { request, phase, offers = [] } = operation;
      const { node, snapshot } = step;
      const isCandidate = request.kind === "failover" && request.candidates.includes(node);
      if (phase !== "choosing" || !isCandidate || offers.some((each) => each.node === node))
        return stale;
      const isUsable = snapshot !== undefined && isPromotable(group, snapshot);
      const offer = isUsable ? { node, snapshot } : { node };
      const inSync = group.inSync.filter((each) => isUsable || each !== node);
      const next = { ...operation, offers: [...offers, offer] };
      return accepted(withGroup(state, { ...group, inSync, operation: next }));
    }
    case "promote": {
      const node = state.nodes.get(step.node);
      if (node === undefined || !mayPromote(group, operation, step)) return stale;
      return accepted(startEpoch(state, { ...group, operation }, node, step.snapshot));
    }
  }
}

/** Why the group's volumes cannot be locked now. */
export function findStopConflict(state: ClusterState, group: VolumeGroup): string | undefined {
  const volumes = affectedVolumes(group);
  const lock = state.volumeLocks?.find((each) =>
    volumes.some((name) => each.volumes.includes(name)),
  );
  if (lock !== undefined)
    return `The ${describeGroup(group)} is being ${lock.purpose}. Wait until that has finished.`;
  const job = tasksWithVolumes(state, { volumes, nodes: [group.primary] }).find(
    (task) =>
      task.run !== undefined &&
      task.desired === "running" &&
      task.result === undefined &&
      !awaitsPool(state, group, task),
  );
  return (
    job &&
    `The job ${job.service} is using the ${describeGroup(group)}. Wait until it has finished.`
  );
}

function mayPromote(
  group: VolumeGroup,
  { request, phase, offers = [] }: GroupOperation,
  { node, snapshot }: Promotion,
): boolean {
  switch (request.kind) {
    case "convert":
      return phase === "stopping" && node === group.primary && isAncestor(group, snapshot);
    case "unpool":
      return false;
    case "move":
      return phase === "stopping" && node === request.to && isAncestor(group, snapshot);
    case "restore":
      return phase === "stopping" && node === request.to && sameValue(snapshot, request.snapshot);
    case "failover":
      return (
        phase === "choosing" &&
        offers.some((offer) => sameValue(offer, { node, snapshot })) &&
        (request.acceptsLoss === true || group.inSync.includes(node))
      );
  }
}

/** The number of an epoch that would start from this snapshot. */
export function nextEpoch({ epoch, mayBeOutdated }: VolumeGroup, origin: SnapshotRef): number {
  return Math.max(epoch, origin.epoch) + 1 + (mayBeOutdated ? skippedEpochs : 0);
}

function startEpoch(
  state: ClusterState,
  group: VolumeGroup & { readonly operation: GroupOperation },
  node: ClusterNode,
  snapshot: SnapshotRef,
): ClusterState {
  const { offers = [], ...operation } = group.operation;
  const { kind } = operation.request;
  const { mayBeOutdated: _outdated, leaseExtension, ...kept } = group;
  const epoch = nextEpoch(group, snapshot);
  const volumes = affectedVolumes(group);
  const standbys = [...group.standbys, group.primary].filter(
    (each) => each !== node.id && state.nodes.has(each),
  );
  const hasOrigin = (each: NodeId) =>
    kind === "move"
      ? each === group.primary
      : offers.some((offer) => sameValue(offer, { node: each, snapshot }));
  const released = kind === "failover" ? withoutFencedPods(state, group) : state;
  const moved = relocateVolumes(released, volumes, group.primary, node, {
    isRestore: kind === "restore",
  });
  const left =
    node.id === group.primary ? [] : usersOfGroup(state, group).mounts.map(({ name }) => name);
  return withGroup(withoutEmptyLocations(moved, left, group.primary), {
    ...kept,
    ...(leaseExtension && node.id === group.primary && { leaseExtension }),
    volumes,
    epoch,
    origins: [...group.origins, { epoch, snapshot }].slice(-maxOrigins),
    isActive: false,
    primary: node.id,
    standbys,
    inSync: standbys.filter(hasOrigin),
    operation: { ...operation, phase: "promoting" },
  });
}

/** A pod keeps its name and claims until its node confirms its end. The fence stands in for that. */
function withoutFencedPods(state: ClusterState, { volumes, primary }: VolumeGroup): ClusterState {
  const tasks = editMap(state.tasks);
  for (const task of tasksWithVolumes(state, { volumes, nodes: [primary] })) {
    if (task.desired === "stopped" && podIdentity(state, task)) tasks.delete(task.id);
  }
  return { ...state, tasks: tasks.finish() };
}
