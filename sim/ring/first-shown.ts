import { keyOf, type Service, type Task } from "../../src/model/state/index.ts";
import { isUpToDate } from "../../src/scheduler/facts.ts";
import type { Ring } from "./ring.ts";
import { lookMs, type Sightings } from "./sightings.ts";

/** What ended so shortly ago the leader may not have known when it decided. */
const newsMs = 1_000;

/**
 * For how long a new task has to have served before an update relies on it: the whole time of
 * `monitor` until as many have done so as are replaced at a time, and then no time.
 */
export function watchedMs(ring: Ring, sightings: Sightings, service: Service): number {
  const { parallelism, monitorMs } = service.spec.update;
  // The leader compares the time at which a node says that a task came up with its own.
  const leastMs = Math.max(0, monitorMs - 4 * lookMs - ring.driftMs);
  const key = keyOf(service.spec);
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
