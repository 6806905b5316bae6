// The checkers' independent model of how long a rollout must monitor a new task.

import { type Service, serviceKeyOf, type Task } from "../../src/model/state/index.ts";
import { isUpToDate } from "../../src/scheduler/facts.ts";
import type { Ring } from "./ring.ts";
import { lookMs, type Sightings } from "./sightings.ts";

/** The leader may not have known of an exit this recent when it planned. */
const newsMs = 1_000;

/**
 * How long a new task must serve before an update relies on it: the full monitor period until one
 * batch has passed, and then zero.
 */
export function watchedMs(ring: Ring, sightings: Sightings, service: Service): number {
  const { parallelism, monitorMs } = service.spec.update;
  // The leader compares a node's reported start time with its own clock.
  const leastMs = Math.max(0, monitorMs - 4 * lookMs - ring.driftMs);
  const key = serviceKeyOf(service.spec);
  const running = [...ring.agreed.tasks.values()].filter(
    (task) => task.service === key && task.desired === "running",
  );
  const shown = running.filter(
    ({ id, revision }) =>
      isUpToDate(service, revision) &&
      sightings.servedForMs(id, { endedWithinMs: newsMs }) >= leastMs,
  );
  const places = placesOf(service, running);
  const first = parallelism === 0 ? places : Math.min(parallelism, places);
  return shown.length >= first ? 0 : leastMs;
}

function placesOf({ spec: { mode } }: Service, running: readonly Task[]): number {
  if (mode.kind === "replicated") return mode.replicas;
  return new Set(running.map(({ nodeId }) => nodeId)).size;
}
