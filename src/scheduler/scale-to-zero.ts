// Rollout checks for services that were scaled to zero, and so have no old tasks.

import { activeRolloutSpec, type Service } from "../model/state/index.ts";
import { isUpToDate, type SchedulerView } from "./scheduler-view.ts";

/** Time allowed for an image pull and a first failed health check. */
const firstStartMs = 300_000;

/** Whether the current revision served before the service scaled to zero. */
export function hasServedBeforeIdle(service: Service): boolean {
  const slept = service.scaling?.slept;
  return slept !== undefined && isUpToDate(service, slept.revision);
}

/**
 * Whether an update recently woke the service. No old task then shows that a rollback is possible.
 */
export function wasWokenByUpdate(view: SchedulerView, service: Service): boolean {
  const { scaling, revisions } = service;
  if (scaling?.slept === undefined || hasServedBeforeIdle(service)) return false;
  const { index, atMs = 0 } = revisions?.at(-1) ?? {};
  return (
    index === scaling.index &&
    !view.hasPassed(atMs + firstStartMs + activeRolloutSpec(service).monitorMs)
  );
}
