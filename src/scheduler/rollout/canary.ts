import type { ServiceKey } from "../../lib/index.ts";
import type { StrategySpec, TaskTemplate } from "../../model/spec/index.ts";
import { rolloutOf, type Service } from "../../model/state/index.ts";
import type { Draft } from "../draft.ts";
import { isUpToDate } from "../facts.ts";
import { countPlaces } from "../places.ts";

type Canary = Extract<StrategySpec, { readonly kind: "canary" }>;

/**
 * How many places may have the newest revision while its canary is being judged; undefined
 * where there is none, or it is over.
 */
export function canaryQuota(draft: Draft, key: ServiceKey, service: Service): number | undefined {
  const canary = canaryOf(service);
  if (canary === undefined || service.promotedRevision === service.revision) return undefined;
  // The first revision of a service has nothing to be compared with.
  const isUpdate = draft.tasksOf(key).some((task) => !isUpToDate(service, task.revision));
  return isUpdate ? quotaOf(canary, countPlaces(draft.facts, service)) : undefined;
}

/** Whether a canary is judged that has all of its tasks: the other places stay as they are. */
export function holdsOthers(draft: Draft, key: ServiceKey, service: Service): boolean {
  const quota = canaryQuota(draft, key, service);
  return quota !== undefined && updatedTasks(draft, key, service) >= quota;
}

function updatedTasks(draft: Draft, key: ServiceKey, service: Service): number {
  return draft.runningOf(key).filter((task) => isUpToDate(service, task.revision)).length;
}

/**
 * Ends the canary once all of its tasks have stayed healthy for its time: the others follow,
 * or the roll-out is paused until a person lets it go on.
 */
export function judgeCanary(draft: Draft, key: ServiceKey, service: Service): void {
  const canary = canaryOf(service);
  const quota = canaryQuota(draft, key, service);
  if (canary === undefined || quota === undefined || service.rollout === "paused") return;
  const { facts } = draft;
  const bakeMs = Math.max(canary.bakeMs, rolloutOf(service).monitorMs);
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
 * What an empty place gets while a canary is judged that has all of its tasks, or while a roll-out
 * is paused: what runs in the others, and not what may have failed.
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
  const { strategy } = rolloutOf(service);
  return strategy?.kind === "canary" ? strategy : undefined;
}

function quotaOf({ share }: Canary, places: number): number {
  const wanted = share.kind === "count" ? share.count : Math.ceil((places * share.percent) / 100);
  return Math.min(Math.max(1, wanted), places);
}
