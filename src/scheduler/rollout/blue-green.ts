// Plans blue-green updates: start all new tasks, switch traffic at once, then retire the old ones.

import type { ServiceKey } from "../../lib/index.ts";
import {
  activeRolloutSpec,
  desiredReplicas,
  getsTraffic,
  hadTraffic,
  hasSwitchedTraffic,
  type Service,
  type Task,
} from "../../model/state/index.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { isUpToDate } from "../scheduler-view.ts";
import { globalSlots, occupiedSlots } from "../slots.ts";
import { isEstablished } from "./update-monitor.ts";

/** Reconciles the tasks that pass the draft's filter with a service. */
type Reconcile = (service: Service) => void;

/**
 * Plans a service whose revisions must not mix. The old and new tasks are each reconciled as if
 * they were the whole service. Once all new ones are established, traffic switches and the old ones
 * stay, inactive.
 */
export function planBlueGreen(
  draft: PlanDraft,
  key: ServiceKey,
  { service, keepMs }: { readonly service: Service; readonly keepMs: number },
  reconcile: Reconcile,
): void {
  const isNew = (task: Task) => isUpToDate(service, task.revision);
  draft.withFilter(isNew, () => reconcile(service));
  if (hasSwitchedTraffic(service)) {
    retireOldTasks(draft, key, service, keepMs);
    return;
  }
  for (const task of draft.runningTasks(key)) {
    if (isNew(task) || getsTraffic(service, task.revision)) continue;
    draft.stop(task, { code: "replaced", revision: service.revision, hadNoTraffic: true });
  }
  if (!getsTraffic(service, service.revision)) maintainOldTasks(draft, service, reconcile);
  if (service.rollout !== "paused" && isComplete(draft, key, service)) {
    draft.switchTraffic(key, service.revision);
  }
}

/** Keeps the revision that has the traffic at its full replica count until the switch. */
function maintainOldTasks(draft: PlanDraft, service: Service, reconcile: Reconcile): void {
  const serving = [...service.templates.keys()].filter((each) => getsTraffic(service, each));
  const revision = Math.max(...serving);
  const template = service.templates.get(revision);
  if (template === undefined) return;
  const isOld = (task: Task) => getsTraffic(service, task.revision);
  // Treat it as paused, so that no old task is replaced by one of another old revision.
  const old: Service = {
    ...service,
    revision,
    rollout: "paused",
    spec: { ...service.spec, template },
  };
  draft.withFilter(isOld, () => reconcile(old));
}

/** Stops the old tasks after `keepMs` without traffic. Those that never had traffic do not wait. */
function retireOldTasks(draft: PlanDraft, key: ServiceKey, service: Service, keepMs: number): void {
  const { view } = draft;
  const old = draft.runningTasks(key).filter((task) => !isUpToDate(service, task.revision));
  if (old.length === 0) return;
  const isFailure = service.revisions?.at(-1)?.cause === "failed";
  const untilMs = (service.traffic?.sinceMs ?? 0) + (isFailure ? 0 : keepMs);
  draft.wakeAt(untilMs);
  const isReliable = service.rollout !== "paused" && isComplete(draft, key, service);
  for (const task of old) {
    const isOver = !hadTraffic(service, task.revision) || view.hasPassed(untilMs);
    const isDraining = view.node(task.nodeId)?.node.eligibility === "drain";
    if (view.isLost(task)) draft.stopLost(task);
    else if (isDraining) draft.stop(task, { code: "node_draining" });
    else if (isOver && isReliable)
      draft.stop(task, { code: "replaced", revision: service.revision });
  }
}

/** Whether every slot has an established new task. Global slots on dead nodes are ignored. */
function isComplete(draft: PlanDraft, key: ServiceKey, service: Service): boolean {
  const { monitorMs } = activeRolloutSpec(service);
  let isComplete = true;
  let served = 0;
  draft.withFilter(
    (task) => isUpToDate(service, task.revision),
    () => {
      const isGlobal = service.spec.mode.kind === "global";
      const slots = isGlobal
        ? globalSlots(draft, key, service)
        : occupiedSlots(draft, key, service);
      for (const { only, staying } of slots) {
        if (staying.some((task) => isEstablished(draft, task, monitorMs))) served += 1;
        else if (only === undefined || draft.view.isAlive(only)) isComplete = false;
      }
    },
  );
  return isComplete && served >= desiredReplicas(service);
}
