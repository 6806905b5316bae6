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
import type { Draft } from "../draft.ts";
import { isUpToDate } from "../facts.ts";
import { globalPositions, occupiedSlots } from "../positions.ts";
import { isEstablished } from "./update-watch.ts";

/** Reconciles the tasks that pass the draft's filter with a service. */
type Settle = (service: Service) => void;

/**
 * Plans a service whose revisions must not mix. The old and new tasks are each reconciled as if
 * they were the whole service. Once all new ones are established, traffic switches and the old ones
 * stay on standby.
 */
export function planBlueGreen(
  draft: Draft,
  key: ServiceKey,
  { service, keepMs }: { readonly service: Service; readonly keepMs: number },
  settle: Settle,
): void {
  const isNew = (task: Task) => isUpToDate(service, task.revision);
  draft.within(isNew, () => settle(service));
  if (hasSwitchedTraffic(service)) {
    dismissOld(draft, key, service, keepMs);
    return;
  }
  for (const task of draft.runningOf(key)) {
    if (isNew(task) || getsTraffic(service, task.revision)) continue;
    draft.stop(task, `Replaced by revision ${service.revision} before it got traffic.`);
  }
  if (!getsTraffic(service, service.revision)) keepOld(draft, service, settle);
  if (service.rollout !== "paused" && isComplete(draft, key, service)) {
    draft.moveTraffic(key, service.revision);
  }
}

/** Keeps the revision that has the traffic at its full replica count until the switch. */
function keepOld(draft: Draft, service: Service, settle: Settle): void {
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
  draft.within(isOld, () => settle(old));
}

/** Stops the old tasks after `keepMs` on standby. Those that never had traffic do not wait. */
function dismissOld(draft: Draft, key: ServiceKey, service: Service, keepMs: number): void {
  const { facts } = draft;
  const old = draft.runningOf(key).filter((task) => !isUpToDate(service, task.revision));
  if (old.length === 0) return;
  const isFailure = service.revisions?.at(-1)?.cause === "failed";
  const untilMs = (service.traffic?.sinceMs ?? 0) + (isFailure ? 0 : keepMs);
  draft.wakeAt(untilMs);
  const isReliable = service.rollout !== "paused" && isComplete(draft, key, service);
  for (const task of old) {
    const isOver = !hadTraffic(service, task.revision) || untilMs <= facts.now;
    const isDraining = facts.nodes.get(task.nodeId)?.node.eligibility === "drain";
    if (facts.isLost(task)) draft.stopLost(task);
    else if (isDraining) draft.stop(task, "Its node is draining.");
    else if (isOver && isReliable) draft.stop(task, `Replaced by revision ${service.revision}.`);
  }
}

/** Whether every slot has an established new task. Global slots on dead nodes are ignored. */
function isComplete(draft: Draft, key: ServiceKey, service: Service): boolean {
  const { monitorMs } = activeRolloutSpec(service);
  let isComplete = true;
  let served = 0;
  draft.within(
    (task) => isUpToDate(service, task.revision),
    () => {
      const isGlobal = service.spec.mode.kind === "global";
      const positions = isGlobal
        ? globalPositions(draft, key, service)
        : occupiedSlots(draft, key, service);
      for (const { only, staying } of positions) {
        if (staying.some((task) => isEstablished(draft, task, monitorMs))) served += 1;
        else if (only === undefined || draft.facts.isAlive(only)) isComplete = false;
      }
    },
  );
  return isComplete && served >= desiredReplicas(service);
}
