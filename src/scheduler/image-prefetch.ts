// Delays a stop-first update until the node has pulled the new image.

import {
  clusterVersionOf,
  imagesToPrefetch,
  maxImagePrefetches,
  type Task,
} from "../model/state/index.ts";
import { explainAwaitedImage, explainMissingImage } from "./explain/pending.ts";
import type { PlanDraft } from "./plan-draft.ts";
import type { SchedulerView } from "./scheduler-view.ts";
import type { SlotState } from "./slots.ts";

/** After this many failed pulls, the revision counts as faulty. */
const maxPullFailures = 3;

/**
 * Whether a slot's leaving task must keep running because its node lacks the successor's image.
 * Otherwise nothing would serve during the pull, or ever again if the image does not exist.
 */
export function awaitsImage(draft: PlanDraft, slotState: SlotState): boolean {
  const { view } = draft;
  for (const { task } of slotState.leaving) {
    const missing = missingImages(view, task)[0];
    if (missing === undefined) continue;
    const { image, failures, message = "" } = missing;
    const nodeName = view.node(task.nodeId)?.node.name ?? task.nodeId;
    if (failures === 0) {
      draft.explain(explainAwaitedImage(slotState, { image, nodeName }));
    } else {
      draft.explain(explainMissingImage(slotState, { image, nodeName, message }));
    }
    return true;
  }
  return false;
}

/** Whether a task's node has repeatedly failed to pull its successor's image. */
export function hasFailedPrefetch(view: SchedulerView, task: Task): boolean {
  return missingImages(view, task).some(({ failures }) => failures >= maxPullFailures);
}

/** Whether a slot's node is still pulling the successor's image. */
export function isPrefetching(view: SchedulerView, { leaving }: SlotState): boolean {
  return leaving.some(
    ({ task }) =>
      // Without an engine the pull never even fails, and would block all other slots forever.
      view.node(task.nodeId)?.report?.isEngineSilent !== true &&
      missingImages(view, task).some(({ failures }) => failures < maxPullFailures),
  );
}

function missingImages(view: SchedulerView, task: Task) {
  const report = view.report(task.nodeId);
  // Older daemons do not prefetch, and a full list may be incomplete.
  if (report === undefined || clusterVersionOf(report) < 2) return [];
  const known = new Map((report.images ?? []).map((each) => [each.image, each]));
  if (known.size >= maxImagePrefetches) return [];
  return imagesToPrefetch(view.state, task, view.status(task))
    .map((image) => known.get(image) ?? { image, isThere: false, failures: 0, message: "" })
    .filter(({ isThere }) => !isThere);
}
