// Decides when a new task gets an older revision. Otherwise scaling, drains and failures would
// advance a rollout whose new tasks never work.

import { hasStableNames } from "../../model/spec/pods/pod-update.ts";
import {
  areRevisionsEquivalent,
  imagesOf,
  type Service,
  sameValue,
} from "../../model/state/index.ts";
import { findMissingInput } from "../../model/state/secrets/value-sets.ts";
import { wasStoppedAsFailed } from "../../model/state/stored-reasons.ts";
import { writesData } from "../../model/state/volumes/storage-mounts.ts";
import { hasFailedToServe } from "../failures.ts";
import { isReportedMissing } from "../image-prefetch.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { isUpToDate } from "../scheduler-view.ts";
import type { TargetRevision } from "../slot-request.ts";
import type { SlotState } from "../slots.ts";
import { wasWithdrawn } from "../stop-reasons.ts";
import { findStartBlocker } from "./stop-first.ts";
import {
  findLastOccupant,
  findWorkingRevision,
  isNewestProven,
  unreadyNewTasks,
  wasStoppedForNewest,
} from "./working-revision.ts";

/**
 * The revision for a slot that is empty, or whose task has to leave its node, if the newest cannot
 * be relied on. The rollout updates that task later, like any other.
 */
export function chooseFallback(
  draft: PlanDraft,
  service: Service,
  slot: SlotState,
  all: readonly SlotState[],
): TargetRevision | undefined {
  const working = findWorkingRevision(draft, service);
  if (working === undefined) return undefined;
  const previous = slot.leaving[0]?.task ?? findLastOccupant(draft, service, slot);
  if (previous && wasWithdrawn(previous))
    return toStartableTarget(draft, service, service.completedRevision ?? working);
  if (!allowsOldTasks(draft, service, slot)) return undefined;
  if (previous && (isUpToDate(service, previous.revision) || wasStoppedAsFailed(previous)))
    return undefined;
  // Data that a later revision has written may be unreadable for the working one.
  const revision = previous && writesData(draft.view.state, previous) ? previous.revision : working;
  const target = toStartableTarget(draft, service, revision);
  if (target === undefined) return undefined;

  const blocker = findStartBlocker(draft, service, slot, all);
  const isBlocked = blocker !== undefined && blocker.cause !== "waiting_for_stop";
  if (previous && wasStoppedForNewest(service, previous)) {
    // Its successor has lost its capacity or a Secret since the check before the stop.
    const isWorking = areRevisionsEquivalent(service, revision, working);
    return isBlocked && isWorking && draft.view.hasEnded(previous) ? target : undefined;
  }
  if (isBlocked || hasStalled(draft, service)) return target;
  if (isNewestProven(draft, service)) return undefined;
  if (unreadyNewTasks(draft, service).length > 0) return target;
  // A replica that ran before never depends on an image that no node is known to have.
  const newImages = [...imagesOf(service.spec.template).difference(imagesOf(target.template))];
  const mayLackImage = newImages.some(
    (image) => previous !== undefined || isReportedMissing(draft.view, image),
  );
  return mayLackImage ? target : undefined;
}

/** Whether a rollout is stuck, even if some of its tasks work. */
function hasStalled(draft: PlanDraft, service: Service): boolean {
  return unreadyNewTasks(draft, service).some((task) => hasFailedToServe(draft, service, task));
}

/** With `OnDelete`, a deletion asks for the update. `Recreate` never mixes revisions. */
function allowsOldTasks(draft: PlanDraft, service: Service, slot: SlotState): boolean {
  const kind = service.spec.update.pods?.kind;
  if (kind !== "recreate") return kind !== "on-delete";
  return !draft
    .tasksOf(slot.service)
    .some((task) => isUpToDate(service, task.revision) || wasStoppedForNewest(service, task));
}

/** Undefined if the update has also deleted the revision's inputs, or renumbered its pods. */
export function toStartableTarget(
  { view }: PlanDraft,
  { spec, templates }: Service,
  revision: number,
): TargetRevision | undefined {
  const template = templates.get(revision);
  if (template === undefined || findMissingInput(view.state, { ...spec, template }))
    return undefined;
  const isRenamed =
    hasStableNames(spec) && !sameValue(template.sandbox?.naming, spec.template.sandbox?.naming);
  return isRenamed ? undefined : { revision, template };
}
