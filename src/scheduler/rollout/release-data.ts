// Holds the new version of a release until its data is saved, and all versions while a failed
// release waits for that data to return. See docs/design/storage.md#restore-points.

import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import { isJobMode } from "../../model/spec/service-queries.ts";
import { type Service, serviceKeyOf } from "../../model/state/index.ts";
import { isAtRelease } from "../../model/state/releases/release.ts";
import type { Release } from "../../model/state/releases/release-record.ts";
import {
  isFailing,
  isReturnDue,
  isSaving,
  mayHaveRunOnData,
} from "../../model/state/restore-points/progress.ts";
import {
  explainReturningData,
  explainSavingData,
  type PendingReplica,
  type Replica,
} from "../explain/pending.ts";
import type { PlanDraft } from "../plan-draft.ts";

/**
 * Why an old task must not stop yet, or a new one not start. The copy is finished only when a start
 * is due, so that it has the last writes of the tasks that stop first.
 */
export function findAwaitedSave(
  draft: PlanDraft,
  service: Service,
  replica: Replica,
  step: "stop" | "start",
): PendingReplica | undefined {
  const key = serviceKeyOf(service.spec);
  const { release, member } = draft.view.membership(key) ?? {};
  const data = release?.data;
  if (data === undefined || member === undefined || !isSaving(data)) return undefined;
  if (!data.services.includes(member.name) || !isAtRelease(service, member)) return undefined;
  if (step === "stop" && data.phase !== "staging") return undefined;
  if (data.phase === "staged") draft.reportData(key, "due");
  return explainSavingData(replica, data.error);
}

/** Whether a failure has to wait, because the data could return without a loss. */
export function mayReturnData({ outcome, data }: Release): boolean {
  if (outcome !== "active" || data?.phase !== "saved" || data.mayHaveWrites) return false;
  return data.hasRun === true || data.witnesses !== undefined;
}

/** Whether a failing release knows all about its data that it is going to. */
export function isDataSettled(draft: PlanDraft, namespace: string, release: Release): boolean {
  const { view } = draft;
  const { services = [], returning, mayHaveWrites, witnesses = [] } = release.data ?? {};
  if (returning !== undefined) return false;
  if (mayHaveWrites || witnesses.length === 0) return !isReturnDue(release);
  // A migration is never interrupted, and may take any time.
  const tasks = services.flatMap((name) => draft.activeTasks(serviceKey(namespace, name)));
  if (tasks.some(({ run }) => run !== undefined)) return true;
  for (const { nodeId } of witnesses) {
    const lostAtMs = view.node(nodeId)?.lostAtMs;
    if (lostAtMs !== undefined) draft.wakeAt(lostAtMs);
  }
  return witnesses.some(({ nodeId }) => view.isDown(nodeId));
}

/** Stops the new version, which could still begin to serve. */
export function holdWhileFailing(draft: PlanDraft, key: ServiceKey, service: Service): void {
  const { revision, spec } = service;
  draft.explain(explainReturningData({ service: key, slot: 1 }));
  if (isJobMode(spec.mode)) return;
  for (const task of draft.runningTasks(key))
    draft.stop(task, { code: "stopped_for_update", revision });
}

/** Whether a member's new version has run on the present data, if its release has found that out. */
export function hasRunOnPresentData(release: Release, name: string): boolean | undefined {
  const isKnown = isFailing(release) && release.data?.services.includes(name);
  return isKnown ? mayHaveRunOnData(release) : undefined;
}

/** An automatic update must not start on data that it could not save. */
export function lacksRestorePoint({ cause, data }: Release, name: string): boolean {
  return cause === "image_update" && data?.unsaved !== undefined && data.services.includes(name);
}
