// Delays a stop-first update until the node has pulled the new image.

import { findUnmetPlatform, findUnmetRule } from "../model/state/constraints.ts";
import { imagesToPrefetch, maxImagePrefetches, type Task } from "../model/state/index.ts";
import { findDataOnUnfitNode } from "../model/state/volumes/unfit-data.ts";
import {
  explainAwaitedImage,
  explainMissingImage,
  type PendingReplica,
} from "./explain/pending.ts";
import type { SchedulerView } from "./scheduler-view.ts";
import type { SlotState } from "./slots.ts";

/** After this many failed pulls, the revision counts as faulty. */
const maxPullFailures = 3;

/**
 * Explains that a slot's leaving task must keep running because its node lacks the successor's
 * image. Otherwise nothing would serve during the pull, or ever again if the image does not exist.
 */
export function findAwaitedImage(view: SchedulerView, slot: SlotState): PendingReplica | undefined {
  for (const { task } of slot.leaving) {
    const [missing] = missingImages(view, task);
    if (missing === undefined) continue;
    const { image, failures, message = "" } = missing;
    const nodeName = view.nodeNameOf(task);
    return failures === 0
      ? explainAwaitedImage(slot, { image, nodeName })
      : explainMissingImage(slot, { image, nodeName, message });
  }
  return undefined;
}

/** Whether some node is prefetching an image, or has failed to. */
export function isReportedMissing(view: SchedulerView, image: string): boolean {
  return view.nodesInOrder.some(({ node }) =>
    view.report(node.id)?.images?.some((pull) => pull.image === image && !pull.isThere),
  );
}

/** Whether a task's node has repeatedly failed to pull its successor's image. */
export function hasFailedPrefetch(view: SchedulerView, task: Task): boolean {
  return missingImages(view, task).some(({ failures }) => failures >= maxPullFailures);
}

/** Whether a slot's node is still pulling the successor's image. */
export function isPrefetching(view: SchedulerView, { leaving }: SlotState): boolean {
  return leaving.some(
    ({ task }) =>
      // Without a node or engine the pull never even fails, and would block all other slots.
      view.isAlive(task.nodeId) &&
      view.node(task.nodeId)?.report?.isEngineSilent !== true &&
      missingImages(view, task).some(({ failures }) => failures < maxPullFailures),
  );
}

function missingImages(view: SchedulerView, task: Task) {
  const report = view.report(task.nodeId);
  const node = view.node(task.nodeId);
  const spec = view.service(task.service)?.spec;
  if (report === undefined || node === undefined || spec === undefined) return [];
  const isPod = spec.template.sandbox !== undefined;
  // The update moves the pod, and its image may exist only on or for the nodes that it selects.
  if (isPod && findUnmetRule(spec, node) !== undefined) return [];
  // So does an image for another platform, unless data holds the task here. Then the pull fails,
  // and the task keeps running.
  const isUnfit = findUnmetPlatform(spec, node) !== undefined;
  if (isUnfit && !findDataOnUnfitNode(view.state, spec, (id) => view.report(id))) return [];
  const known = new Map((report.images ?? []).map((each) => [each.image, each]));
  // A full list may be incomplete.
  if (known.size >= maxImagePrefetches) return [];
  return imagesToPrefetch(view.state, task, view.status(task), report.capacity)
    .map((image) => known.get(image) ?? { image, isThere: false, failures: 0, message: "" })
    .filter(({ isThere }) => !isThere);
}
