// Selects the engine volumes that a node must keep from being pruned.

import type { NodeId } from "../../../lib/index.ts";
import { isJobMode } from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { clusterVersionOf, volumeKeeperMinVersion } from "../fsm/cluster-version.ts";
import { type Observations, statusOf } from "../observations.ts";
import { countCrashes } from "../onsets.ts";
import { groupOfVolume } from "../replication/groups.ts";
import type { Task } from "../task.ts";
import { tasksOnNode } from "../task-indexes.ts";
import { storageOf } from "./storage.ts";
import { allStorageMounts, storageOfTask } from "./storage-mounts.ts";

/**
 * Lists the volumes on a node that a service uses, but that no running container may refer to:
 * - synced volumes, because a container mounts a folder inside one by its host path;
 * - other volumes while their service is stopped, scaled down, crashing or a job.
 *
 * The data of a pooled volume is outside the engine, on its primary and on its standbys.
 */
export function listVolumesToKeep(
  state: ClusterState,
  observations: Observations,
  node: NodeId,
): readonly string[] {
  if (clusterVersionOf(state) < volumeKeeperMinVersion) return [];
  const kept = new Set<string>();
  const mountedSteadily = new Set<string>();
  for (const task of tasksOnNode(state, node)) {
    if (task.desired !== "running") continue;
    const isSteady = runsSteadily(state, observations, task);
    for (const { name, kind } of storageOfTask(state, task)) {
      // Synced files have no location until the task writes to them.
      if (kind === "synced") kept.add(name);
      else if (isSteady) mountedSteadily.add(kind === "image" ? `${name} ${task.slot}` : name);
    }
  }
  const declared = new Set(allStorageMounts(state).map(({ name }) => name));
  for (const [name, { kind, locations }] of storageOf(state)) {
    if (kind === "path" || groupOfVolume(state, name) !== undefined) continue;
    for (const { nodeId, slot, users, source = name, imageVolumes = [] } of locations) {
      if (nodeId !== node) continue;
      // A slot above the replica count is not declared, but its data returns with a scale-up.
      if (!declared.has(name) && !users.some((user) => state.services.has(user))) continue;
      if (mountedSteadily.has(kind === "image" ? `${name} ${slot}` : name)) continue;
      if (kind === "image") for (const volume of imageVolumes) kept.add(volume.name);
      else kept.add(source);
    }
  }
  return [...kept].sort();
}

/** A task that has failed once is never steady again, so a crash loop causes only one change. */
function runsSteadily(state: ClusterState, observations: Observations, task: Task): boolean {
  const mode = state.services.get(task.service)?.spec.mode;
  if (mode === undefined || isJobMode(mode) || task.result !== undefined) return false;
  const status = statusOf(observations, task);
  if (status === undefined) return true;
  const hasEnded = status.phase === "completed" || status.phase === "failed";
  return !hasEnded && countCrashes(status) === 0 && !status.startFailures;
}
