import type { NodeId } from "../../lib/index.ts";
import { containersOf, isJobMode, type TaskTemplate } from "../spec/index.ts";
import { isAlike } from "./alike.ts";
import { type ClusterState, rolloutOf, templateOf } from "./cluster-state.ts";
import { staticHostPorts } from "./held.ts";
import type { Task, TaskStatus } from "./task.ts";
import { writesDeliveries } from "./volumes/delivered-volumes.ts";

/**
 * The images that the node of a task has to have before the task may make room for its successor:
 * where an update stops first, nothing serves while an image is fetched. Those that the task itself
 * runs are there.
 */
export function imagesAhead(
  state: ClusterState,
  task: Task,
  /** As its node sees it. */
  status: TaskStatus | undefined,
): readonly string[] {
  const service = state.services.get(task.service);
  const before = templateOf(state, task);
  if (service === undefined || before === undefined || task.desired === "stopped") return [];
  const { mode, template } = service.spec;
  if (isJobMode(mode) || service.rollout === "paused") return [];
  const stopsFirst =
    rolloutOf(service).order === "stop-first" ||
    status?.holdsVolumes === true ||
    writesDeliveries(state, task) ||
    staticHostPorts(template).length > 0;
  if (!stopsFirst || isAlike(service, task.revision, service.revision)) return [];
  const known = imagesOf(before);
  return [...imagesOf(template).difference(known)];
}

/** The same for all tasks of a node, which fetches them. */
export function imagesAheadOn(
  state: ClusterState,
  node: NodeId,
  statuses: readonly TaskStatus[],
): ReadonlySet<string> {
  const images = new Set<string>();
  const known = new Map(statuses.map((status) => [status.taskId, status]));
  for (const task of state.tasks.values()) {
    if (task.nodeId !== node) continue;
    for (const image of imagesAhead(state, task, known.get(task.id))) images.add(image);
  }
  return images;
}

/** All that a task of it needs. */
export function imagesOf(template: TaskTemplate): Set<string> {
  return new Set(containersOf(template).map((each) => each.template.image));
}
