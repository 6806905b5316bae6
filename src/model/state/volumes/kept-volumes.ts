// Selects the engine volumes that a node must keep from being pruned.

import type { NodeId } from "../../../lib/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { groupOfVolume } from "../replication/groups.ts";
import { tasksOnNode } from "../task-indexes.ts";
import { storageOf } from "./storage.ts";
import { allStorageMounts, storageOfTask } from "./storage-mounts.ts";

/**
 * Lists the volumes on a node that a service uses. That includes those of running tasks, because
 * after a reboot no task runs until the daemon has started it.
 *
 * The data of a pooled volume is outside the engine, on its primary and on its standbys.
 */
export function listVolumesToKeep(state: ClusterState, node: NodeId): readonly string[] {
  const kept = new Set<string>();
  for (const task of tasksOnNode(state, node)) {
    if (task.desired !== "running") continue;
    // Synced files have no location until the task writes to them.
    for (const { name, kind } of storageOfTask(state, task)) if (kind === "synced") kept.add(name);
  }
  const declared = new Set(allStorageMounts(state).map(({ name }) => name));
  for (const [name, { kind, locations }] of storageOf(state)) {
    if (kind === "path" || groupOfVolume(state, name) !== undefined) continue;
    for (const { nodeId, users, source = name, imageVolumes = [] } of locations) {
      if (nodeId !== node) continue;
      // A slot above the replica count is not declared, but its data returns with a scale-up.
      if (!declared.has(name) && !users.some((user) => state.services.has(user))) continue;
      if (kind === "image") for (const volume of imageVolumes) kept.add(volume.name);
      else kept.add(source);
    }
  }
  return [...kept].sort();
}
