// Plans canary updates: limits the new revision to a few slots until it has baked.

import type { ServiceKey } from "../../lib/index.ts";
import type { StrategySpec, TaskTemplate } from "../../model/spec/index.ts";
import { activeRolloutSpec, type Service } from "../../model/state/index.ts";
import type { Draft } from "../draft.ts";
import { isUpToDate } from "../facts.ts";
import { countPlaces } from "../places.ts";

type Canary = Extract<StrategySpec, { readonly kind: "canary" }>;

/**
 * The number of slots that may run the newest revision during its canary. Undefined if no canary is
 * active.
 */
export function canaryQuota(draft: Draft, key: ServiceKey, service: Service): number | undefined {
  const canary = canaryOf(service);
  if (canary === undefined || service.promotedRevision === service.revision) return undefined;
  // A service's first revision has nothing to be compared with.
  const isUpdate = draft.tasksOf(key).some((task) => !isUpToDate(service, task.revision));
  return isUpdate ? quotaOf(canary, countPlaces(draft.facts, service)) : undefined;
}

/** Whether an active canary has all of its tasks, so that the other slots stay unchanged. */
export function holdsOthers(draft: Draft, key: ServiceKey, service: Service): boolean {
  const quota = canaryQuota(draft, key, service);
  return quota !== undefined && updatedTasks(draft, key, service) >= quota;
}

function updatedTasks(draft: Draft, key: ServiceKey, service: Service): number {
  return draft.runningOf(key).filter((task) => isUpToDate(service, task.revision)).length;
}

/**
 * Ends the canary once all of its tasks have been healthy for the bake time. It is then promoted,
 * or paused for manual promotion.
 */
export function judgeCanary(draft: Draft, key: ServiceKey, service: Service): void {
  const canary = canaryOf(service);
  const quota = canaryQuota(draft, key, service);
  if (canary === undefined || quota === undefined || service.rollout === "paused") return;
  const { facts } = draft;
  const bakeMs = Math.max(canary.bakeMs, activeRolloutSpec(service).monitorMs);
  let healthy = 0;
  for (const task of draft.runningOf(key)) {
    if (!isUpToDate(service, task.revision)) continue;
    const sinceMs = facts.settledSinceMs(task);
    if (sinceMs === undefined) return;
    if (sinceMs + bakeMs > facts.now) {
      draft.wakeAt(sinceMs + bakeMs);
      return;
    }
    healthy += 1;
  }
  if (healthy < quota) return;
  if (canary.pauses) draft.setRollout(key, "paused", { cause: "canary" });
  else draft.setRollout(key, "normal", { promoted: service.revision });
}

/**
 * Chooses the revision for an empty slot. While the canary is full or the rollout is paused, that
 * is the previous revision, since the new one may be faulty.
 */
export function vacancyOf(
  draft: Draft,
  key: ServiceKey,
  service: Service,
): { readonly revision: number; readonly template: TaskTemplate } {
  const newest = { revision: service.revision, template: service.spec.template };
  const isPaused = service.rollout === "paused" && service.pauseCause !== "canary";
  if (!isPaused && !holdsOthers(draft, key, service)) return newest;
  const running = draft.runningOf(key).map((task) => task.revision);
  const known = isPaused ? running : [...service.templates.keys()];
  const revision = Math.max(...known.filter((each) => !isUpToDate(service, each)));
  const template = service.templates.get(revision);
  return template === undefined ? newest : { revision, template };
}

function canaryOf(service: Service): Canary | undefined {
  const { strategy } = activeRolloutSpec(service);
  return strategy?.kind === "canary" ? strategy : undefined;
}

function quotaOf({ share }: Canary, places: number): number {
  const wanted = share.kind === "count" ? share.count : Math.ceil((places * share.percent) / 100);
  return Math.min(Math.max(1, wanted), places);
}
