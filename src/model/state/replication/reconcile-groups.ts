// Keeps volume groups consistent with the commands that change storage records or remove nodes.

import type { NodeId } from "../../../lib/index.ts";
import { type ApplyResult, type CommandOf, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Command } from "../fsm/command.ts";
import {
  endOperation,
  markDeleted,
  relocateVolumes,
  withGroup,
  withoutGroup,
} from "./group-changes.ts";
import { groupOfVolume, groupsOf, locationOn } from "./groups.ts";
import type { VolumeGroup } from "./volume-group.ts";

export function reconcileGroups(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  let { state } = applied;
  if (state.storage === before.storage && state.nodes === before.nodes) return applied;
  if (command.kind === "restore_storage") state = restoreGroups(state, command);
  if (command.kind === "recover") state = markOutdated(state);
  if (command.kind === "adopt_storage") {
    const { name } = command;
    const group = groupOfVolume(before, name);
    if (group && !locationOn(before, name, group.primary)?.lost) {
      const message = `Volume ${name} has snapshots, and its primary is recorded. Move it or fail it over instead.`;
      return rejected({ ...before, index: state.index }, "conflict", message);
    }
    if (group && !isReplaced(before, state, name)) state = rejoinPrimary(state, group, command);
  }
  for (const group of groupsOf(state).values())
    state = reconcileGroup(before, state, group, command);
  return { ...applied, state };
}

/** A volume leaves its group when it is deleted, reset, or replaced after it was lost. */
function reconcileGroup(
  before: ClusterState,
  state: ClusterState,
  group: VolumeGroup,
  command: Command,
): ClusterState {
  const wasLost = (name: string) => locationOn(before, name, group.primary)?.lost !== undefined;
  const volumes = group.volumes.filter(
    (name) =>
      locationOn(state, name, group.primary) && !(wasLost(name) && isReplaced(before, state, name)),
  );
  if (volumes.length === 0 && group.volumes.length > 0) {
    // After a loss, the standbys may have the only data.
    const deletesCopies = command.kind === "forget_volume" && !group.volumes.some(wasLost);
    return deletesCopies ? withGroup(state, markDeleted(state, group)) : withoutGroup(state, group);
  }
  const isMember = (node: NodeId) => state.nodes.has(node);
  const obstacle = findObstacle(state, group);
  return withGroup(state, {
    ...(obstacle === undefined ? group : endOperation(group, obstacle)),
    volumes,
    standbys: group.standbys.filter(isMember),
    inSync: group.inSync.filter(isMember),
    retired: group.retired.filter(isMember),
  });
}

/** Why an operation can no longer complete. */
function findObstacle(state: ClusterState, { operation, primary }: VolumeGroup) {
  if (!operation || operation.phase === "fencing" || operation.phase === "choosing")
    return undefined;
  const { request } = operation;
  if (!state.nodes.has(primary) || ("to" in request && !state.nodes.has(request.to)))
    return "A node that it needed was removed.";
  const missing = (request.kind === "convert" ? request.volumes : []).find((name) => {
    const location = locationOn(state, name, primary);
    return location === undefined || location.lost;
  });
  return missing && `The volume ${missing} is no longer on its node.`;
}

function isReplaced(before: ClusterState, after: ClusterState, volume: string): boolean {
  return before.storage?.get(volume)?.generation !== after.storage?.get(volume)?.generation;
}

/** The host of a removed primary has joined under a new node id, and has found its pool. */
function rejoinPrimary(
  state: ClusterState,
  group: VolumeGroup,
  { nodeId, from }: CommandOf<"adopt_storage">,
): ClusterState {
  const node = state.nodes.get(nodeId);
  if (node === undefined || from !== group.primary) return state;
  const isOther = (each: NodeId) => each !== nodeId;
  return withGroup(relocateVolumes(state, group.volumes, from, node), {
    ...group,
    primary: nodeId,
    standbys: group.standbys.filter(isOther),
    inSync: group.inSync.filter(isOther),
    retired: group.retired.filter(isOther),
  });
}

/** A recovery may drop entries: a later epoch, or a lost primary's word that a standby lags. */
function markOutdated(state: ClusterState): ClusterState {
  return groupsOf(state)
    .values()
    .filter(({ epoch }) => epoch > 0)
    .reduce((next, group) => {
      const inSync = state.nodes.has(group.primary) ? group.inSync : [];
      return withGroup(next, { ...group, inSync, mayBeOutdated: true });
    }, state);
}

/** Adds the groups of a backup whose records were restored. Their primaries count as removed. */
function restoreGroups(state: ClusterState, { groups = [] }: CommandOf<"restore_storage">) {
  return groups.reduce((next, { operation: _operation, fence: _fence, ...group }) => {
    const volumes = group.volumes.filter(
      (name) =>
        locationOn(next, name, group.primary)?.lost === "restored" && !groupOfVolume(next, name),
    );
    if (volumes.length === 0 || groupsOf(next).has(group.id)) return next;
    // It may have been activated after the backup.
    return withGroup(next, {
      ...group,
      volumes,
      isActive: true,
      mayBeOutdated: true,
      standbys: [],
      inSync: [],
      retired: [],
    });
  }, state);
}
