// The checkers' independent model of how long a rollout must monitor a new task.

import { type Service, serviceKeyOf, type Task } from "../../src/model/state/index.ts";
import { isUpToDate } from "../../src/scheduler/scheduler-view.ts";
import type { SimCluster } from "./cluster.ts";
import { pollMs, type ServingTracker } from "./serving-tracker.ts";

/** The leader may not have known of an exit this recent when it planned. */
const propagationMs = 1_000;

/**
 * How long a new task must serve before an update relies on it: the full monitor period until one
 * batch has passed, and then zero.
 */
export function requiredMonitorMs(
  cluster: SimCluster,
  serving: ServingTracker,
  service: Service,
): number {
  const { parallelism, monitorMs } = service.spec.update;
  // The leader compares a node's reported start time with its own clock.
  const minMs = Math.max(0, monitorMs - 4 * pollMs - cluster.driftMs);
  const key = serviceKeyOf(service.spec);
  const running = [...cluster.committed.tasks.values()].filter(
    (task) => task.service === key && task.desired === "running",
  );
  const passed = running.filter(
    ({ id, revision }) =>
      isUpToDate(service, revision) &&
      serving.servedForMs(id, { endedWithinMs: propagationMs }) >= minMs,
  );
  const slots = countSlots(service, running);
  const batchSize = parallelism === 0 ? slots : Math.min(parallelism, slots);
  return passed.length >= batchSize ? 0 : minMs;
}

/**
 * Whether a stopped task was only moved, as by a drain. Its replacement has no newer revision, and
 * stays in the slot while the newest one is monitored. So the stop does not rely on the update.
 */
export function isMovedWithoutUpdate(task: Task, servingPeers: readonly Task[]): boolean {
  return servingPeers.some(
    ({ replaces, revision }) => replaces === task.id && revision <= task.revision,
  );
}

function countSlots({ spec: { mode } }: Service, running: readonly Task[]): number {
  if (mode.kind === "replicated") return mode.replicas;
  return new Set(running.map(({ nodeId }) => nodeId)).size;
}
