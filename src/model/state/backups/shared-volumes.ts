// Shared volumes have no location. Their backup status is kept in the rule that includes them.

import { isSharedVolume, networkShareId } from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { tasksOf } from "../task-indexes.ts";
import { allStorageMounts } from "../volumes/storage-mounts.ts";
import type { StorageLocation } from "../volumes/storage-record.ts";
import { backupCommandOf, findCommandSite } from "./backup-command.ts";
import type { DataRule } from "./cluster-backup.ts";

const cache = new WeakMap<ClusterState, ReadonlySet<string>>();

/** The shared volumes that are mounted or defined now, or that have been backed up. */
export function sharedVolumes(state: ClusterState): ReadonlySet<string> {
  return cache.getOrInsertComputed(state, () => {
    const mounted = allStorageMounts(state).filter(({ isShared }) => isShared);
    const defined = [...recordsOf(state, "volume").values()]
      .map(({ record }) => record.mount)
      .filter(isSharedVolume);
    const backedUp = state.clusterBackup?.data?.rules.filter(({ shared }) => shared) ?? [];
    const names = [...mounted, ...backedUp].map(({ name }) => name);
    names.push(...defined.map(({ source }) => source));
    return new Set(names.filter((name) => !state.storage?.get(name)?.locations.length).sort());
  });
}

export function findSharedRule(state: ClusterState, name: string): DataRule | undefined {
  const rule = state.clusterBackup?.data?.rules.find((candidate) => candidate.name === name);
  return rule && sharedVolumes(state).has(name) ? rule : undefined;
}

/**
 * Stands in for the location of a shared volume that has a rule. Its node reads the volume: one that
 * runs a task with it, and if possible the same as before.
 */
export function sharedLocation(state: ClusterState, name: string): StorageLocation | undefined {
  const rule = findSharedRule(state, name);
  if (rule === undefined) return undefined;
  const mounts = allStorageMounts(state).filter((mount) => mount.name === name);
  const users = [...new Set(mounts.map(({ service }) => service))];
  // The command before a backup runs on the node that reads the volume.
  const command = backupCommandOf(state, name);
  const commandService = command && findCommandSite(state, name, command).container?.service;
  const withTasks = (commandService ? [commandService] : users)
    .flatMap((service) => tasksOf(state, service))
    .filter(({ desired, result }) => desired === "running" && result === undefined)
    .map(({ nodeId }) => nodeId);
  const candidates = withTasks.length > 0 ? withTasks : [...state.nodes.keys()];
  const nodeId = candidates.find((id) => id === rule.shared?.nodeId) ?? candidates.sort()[0];
  const node = nodeId && state.nodes.get(nodeId);
  if (!node) return undefined;
  return {
    slot: 1,
    nodeId: node.id,
    nodeName: node.name,
    users,
    hasData: true,
    shareId: networkShareId,
    ...(rule.shared && { backup: rule.shared.status }),
  };
}
