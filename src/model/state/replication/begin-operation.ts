// Checks and begins an operation of a volume group.

import { editMap } from "../../../lib/persistent-map.ts";
import { type ApplyResult, accepted, markStopped, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { withLocks } from "../fsm/apply-volumes.ts";
import { recordStop } from "../stored-reasons.ts";
import { locationSlot } from "../volumes/storage.ts";
import { withRecords } from "../volumes/storage-changes.ts";
import { tasksWithVolumes } from "../volumes/volume-uses.ts";
import { desiredGroupOf } from "./desired-groups.ts";
import { describePurpose, endOperation, withGroup } from "./group-changes.ts";
import type { GroupChange } from "./group-commands.ts";
import { describeGroup, groupForVolume, locationOn } from "./groups.ts";
import { findUnpoolProblem } from "./unpool.ts";
import type { GroupOperation, OperationRequest, VolumeGroup } from "./volume-group.ts";

type Request<Kind> = Extract<OperationRequest, { kind: Kind }>;

export function beginOperation(
  state: ClusterState,
  group: VolumeGroup,
  { request, isAutomatic }: Extract<GroupChange, { kind: "begin" }>,
): ApplyResult {
  const problem = findProblem(state, group, request, isAutomatic);
  if (problem !== undefined)
    return rejected(state, "conflict", `The ${describeGroup(group)} ${problem}`);
  const operation: GroupOperation = {
    id: state.index,
    request,
    ...(isAutomatic && { isAutomatic }),
    phase: "preparing",
  };
  switch (request.kind) {
    case "convert":
      return beginConversion(state, { ...group, operation }, request);
    case "failover":
      return accepted(beginFailover(state, group, operation));
    case "restore":
    case "unpool":
      return accepted(withGroup(state, { ...group, operation }));
    case "move": {
      const standbys = [...new Set([...group.standbys, request.to])];
      return accepted(withGroup(state, { ...group, standbys, operation }));
    }
  }
}

/** Why an operation cannot begin, as the rest of a sentence about the volume. */
function findProblem(
  state: ClusterState,
  group: VolumeGroup,
  request: OperationRequest,
  isAutomatic: true | undefined,
): string | undefined {
  const { operation, primary } = group;
  // A failover ends any other operation, but the planner never overrides an operator's failover.
  const isFailingOver = operation?.phase === "fencing" || operation?.phase === "choosing";
  if (request.kind === "failover" && !(isFailingOver && isAutomatic))
    return findFailoverProblem(state, group, request);
  if (operation !== undefined || (group.epoch > 0 && !group.isActive))
    return `is being ${describePurpose(state, group)}. Try again when that has finished.`;
  if (!state.nodes.has(primary)) return "has lost its primary. Fail it over first.";
  if (request.kind === "unpool") return findUnpoolProblem(state, group);
  if (!("to" in request)) return undefined;
  const target = state.nodes.get(request.to);
  if (group.epoch === 0) return "has no snapshots yet. Try again after its conversion.";
  if (target === undefined) return "cannot go to a node that was removed. See: skein node ls";
  if (request.kind === "move" && target.id === primary) return `is on ${target.name} already.`;
  if (!group.retired.includes(target.id)) return undefined;
  return `has an old copy on ${target.name} that is being deleted. Try again in a moment.`;
}

function findFailoverProblem(
  { nodes }: ClusterState,
  { epoch, primary, inSync, retired }: VolumeGroup,
  { candidates, acceptsLoss }: Request<"failover">,
): string | undefined {
  const areUsable = candidates.every(
    (node) => nodes.has(node) && node !== primary && !retired.includes(node),
  );
  if (epoch === 0 || candidates.length === 0 || !areUsable)
    return "has no standby to fail over to. See: skein volume ls";
  if (!acceptsLoss && !candidates.every((node) => inSync.includes(node)))
    return "has no such standby in sync. To promote an older copy, pass --accept-loss.";
  return undefined;
}

/** Stops the primary's tasks in this entry, because their lease is counted from it. */
function beginFailover(state: ClusterState, group: VolumeGroup, operation: GroupOperation) {
  const { volumes, primary } = group;
  const hasNoWriter = !group.isActive || group.operation?.phase === "choosing";
  const next: VolumeGroup = {
    ...endOperation(group, "Its primary failed."),
    operation: { ...operation, phase: hasNoWriter ? "choosing" : "fencing" },
  };
  const stop = recordStop({ code: "volume_locked", purpose: describePurpose(state, next) });
  const tasks = editMap(state.tasks);
  for (const task of tasksWithVolumes(state, { volumes, nodes: [primary] })) {
    if (task.result === undefined) tasks.set(task.id, markStopped(task, state.index, stop));
  }
  const otherLocks = (state.volumeLocks ?? []).filter(
    (lock) => !lock.volumes.some((name) => volumes.includes(name)),
  );
  return withGroup(withLocks({ ...state, tasks: tasks.finish() }, otherLocks), next);
}

/** A new volume gets its location here, so that its tasks follow the pool. */
function beginConversion(state: ClusterState, group: VolumeGroup, request: Request<"convert">) {
  const { primary, namespace } = group;
  let next = state;
  for (const name of request.volumes) {
    const mount = desiredGroupOf(state, name)?.mounts.find((each) => each.name === name);
    const record = state.storage?.get(name) ?? { kind: "volume", namespace, locations: [] };
    const location = locationOn(state, name, primary);
    const isTaken =
      group.volumes.includes(name) || (groupForVolume(state, name) ?? group).id !== group.id;
    if (!isTaken && location !== undefined && !location.lost) continue;
    if (isTaken || mount === undefined || record.locations.length > 0)
      return rejected(state, "stale", `The volume ${name} has changed. Try again.`);
    const nodeName = state.nodes.get(primary)?.name ?? primary;
    const slot = locationSlot(record, mount);
    const locations = [{ slot, nodeId: primary, nodeName, users: [], hasData: false }];
    next = withRecords(next, [[name, { ...record, locations }]]);
  }
  return accepted(withGroup(next, group));
}
