import type { NodeId } from "../../lib/index.ts";
import { listVariants } from "../spec/images/platform-images.ts";
import { containerImages, containersOf, isJobMode, type TaskTemplate } from "../spec/index.ts";
import { isExemptFromUpdate, rolloutLimits } from "../spec/pods/pod-update.ts";
import { claimSpecsOf } from "./claims/claim-mounts.ts";
import {
  activeRolloutSpec,
  type ClusterState,
  type Service,
  serviceKeyOf,
  templateOf,
} from "./cluster-state.ts";
import { staticHostPorts } from "./held-resources.ts";
import type { NodeReport } from "./observations.ts";
import { usersOfGroup } from "./replication/desired-groups.ts";
import { groupsOf } from "./replication/groups.ts";
import { areRevisionsEquivalent } from "./revision-equivalence.ts";
import { desiredReplicas } from "./scaling.ts";
import { hasRoomFor, mayStopForRoom } from "./scheduling/room.ts";
import type { Task, TaskStatus } from "./task.ts";
import { tasksOf, tasksOnNode } from "./task-indexes.ts";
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
  /** That of its node. Without it, the task is assumed to hold the room that its successor needs. */
  capacity?: NodeReport["capacity"],
): readonly string[] {
  const service = state.services.get(task.service);
  const before = templateOf(state, task);
  if (service === undefined || before === undefined || task.desired === "stopped") return [];
  const { mode, template } = service.spec;
  // A job's tasks are never updated: each run has its own.
  if (isJobMode(mode)) return [];
  if (areRevisionsEquivalent(service, task.revision, service.revision)) return [];
  // These rollouts leave the task running.
  if (service.rollout === "paused" || service.pausedAtRevision !== undefined) return [];
  if (isExemptFromUpdate(service.spec, task.slot)) return [];
  const stopsFirst =
    activeRolloutSpec(service).order === "stop-first" ||
    status?.holdsVolumes === true ||
    writesSyncedFiles(state, task) ||
    staticHostPorts(template).length > 0 ||
    claimSpecsOf(template).length > 0 ||
    allowsUnavailablePods(state, service);
  if (!stopsFirst) {
    if (!mayStopForRoom(state, service)) return [];
    if (capacity && hasRoomFor(state, template, { nodeId: task.nodeId, capacity })) return [];
  }
  return [...requiredImages(template).difference(requiredImages(before))];
}

function allowsUnavailablePods({ nodes }: ClusterState, service: Service): boolean {
  const { spec } = service;
  const desired = spec.mode.kind === "global" ? nodes.size : desiredReplicas(service);
  return spec.update.pods !== undefined && rolloutLimits(spec, desired).maxUnavailable > 0;
}

/** Omits the image volumes of a Compose service, which older daemons would never report. */
function requiredImages(template: TaskTemplate): Set<string> {
  if (template.sandbox === undefined) return imagesOf(template);
  return new Set(containersOf(template).flatMap((member) => containerImages(member.template)));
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
    for (const spec of usersOfGroup(state, group).services) {
      // During a rollout, a task moves with its old revision.
      const inUse = tasksOf(state, serviceKeyOf(spec)).flatMap(
        (task) => templateOf(state, task) ?? [],
      );
      for (const template of new Set([spec.template, ...inUse]))
        for (const image of imagesOf(template)) images.add(image);
    }
  }
  return images;
}

/** The images that the containers of a template run, on any platform. */
export function imagesOf(template: TaskTemplate): Set<string> {
  return new Set(containersOf(template).flatMap((each) => listVariants(each.template)));
}
