import type { NodeId } from "../../lib/index.ts";
import { containersOf, isJobMode, type TaskTemplate } from "../spec/index.ts";
import { activeRolloutSpec, type ClusterState, templateOf } from "./cluster-state.ts";
import { staticHostPorts } from "./held-resources.ts";
import { usersOfGroup } from "./replication/desired-groups.ts";
import { groupsOf } from "./replication/groups.ts";
import { areRevisionsEquivalent } from "./revision-equivalence.ts";
import type { Task, TaskStatus } from "./task.ts";
import { tasksOnNode } from "./task-indexes.ts";
import { writesSyncedFiles } from "./volumes/synced-volumes.ts";

/**
 * Returns the images that a node must prefetch before a task is stopped for its replacement. In a
 * stop-first update, nothing would serve during the pull. The task's current images are excluded.
 */
export function imagesToPrefetch(
  state: ClusterState,
  task: Task,
  /** The status reported by the task's node. */
  status: TaskStatus | undefined,
): readonly string[] {
  const service = state.services.get(task.service);
  const before = templateOf(state, task);
  if (service === undefined || before === undefined || task.desired === "stopped") return [];
  const { mode, template } = service.spec;
  if (isJobMode(mode) || template.sandbox || service.rollout === "paused") return [];
  const stopsFirst =
    activeRolloutSpec(service).order === "stop-first" ||
    status?.holdsVolumes === true ||
    writesSyncedFiles(state, task) ||
    staticHostPorts(template).length > 0;
  if (!stopsFirst || areRevisionsEquivalent(service, task.revision, service.revision)) return [];
  const known = imagesOf(before);
  return [...imagesOf(template).difference(known)];
}

/** Returns the images to prefetch for all tasks and standby copies of a node. */
export function imagesToPrefetchOnNode(
  state: ClusterState,
  node: NodeId,
  statuses: readonly TaskStatus[],
): ReadonlySet<string> {
  const images = new Set<string>();
  const known = new Map(statuses.map((status) => [status.taskId, status]));
  for (const task of tasksOnNode(state, node)) {
    for (const image of imagesToPrefetch(state, task, known.get(task.id))) images.add(image);
  }
  // A failover must not depend on a registry, or on the failed node's copy of a built image.
  for (const group of groupsOf(state).values()) {
    if (!group.standbys.includes(node)) continue;
    for (const { template } of usersOfGroup(state, group).services)
      for (const image of imagesOf(template)) images.add(image);
  }
  return images;
}

/** The images that the containers of a template run. */
export function imagesOf(template: TaskTemplate): Set<string> {
  return new Set(containersOf(template).map((each) => each.template.image));
}
