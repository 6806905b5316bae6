// Delays a stop-first update until the node has pulled the new image.

import {
  clusterVersionOf,
  imagesToPrefetch,
  maxImagePrefetches,
  type Task,
} from "../model/state/index.ts";
import type { Draft } from "./draft.ts";
import { explainAwaitedImage, explainMissingImage } from "./explain/explain.ts";
import type { Facts } from "./facts.ts";
import type { Position } from "./positions.ts";

/** After this many failed pulls, the revision counts as faulty. */
const hopelessFailures = 3;

/**
 * Whether a slot's leaving task must keep running because its node lacks the successor's image.
 * Otherwise nothing would serve during the pull, or ever again if the image does not exist.
 */
export function awaitsImage(draft: Draft, position: Position): boolean {
  const { facts } = draft;
  for (const { task } of position.leaving) {
    const missing = missingImages(facts, task)[0];
    if (missing === undefined) continue;
    const { image, failures, message = "" } = missing;
    const nodeName = facts.nodes.get(task.nodeId)?.node.name ?? task.nodeId;
    if (failures === 0) {
      draft.explain(explainAwaitedImage(position, { image, nodeName }));
    } else {
      draft.explain(explainMissingImage(position, { image, nodeName, message }));
    }
    return true;
  }
  return false;
}

/** Whether a task's node has repeatedly failed to pull its successor's image. */
export function hasHopelessImage(facts: Facts, task: Task): boolean {
  return missingImages(facts, task).some(({ failures }) => failures >= hopelessFailures);
}

/** Whether a slot's node is still pulling the successor's image. */
export function isFetching(facts: Facts, { leaving }: Position): boolean {
  return leaving.some(
    ({ task }) =>
      // Without an engine the pull never even fails, and would block all other slots forever.
      facts.nodes.get(task.nodeId)?.report?.isEngineSilent !== true &&
      missingImages(facts, task).some(({ failures }) => failures < hopelessFailures),
  );
}

function missingImages(facts: Facts, task: Task) {
  const report = facts.nodes.get(task.nodeId)?.report;
  // Older daemons do not prefetch, and a full list may be incomplete.
  if (report === undefined || clusterVersionOf(report) < 2) return [];
  const known = new Map((report.images ?? []).map((each) => [each.image, each]));
  if (known.size >= maxImagePrefetches) return [];
  return imagesToPrefetch(facts.state, task, facts.status(task))
    .map((image) => known.get(image) ?? { image, isThere: false, failures: 0, message: "" })
    .filter(({ isThere }) => !isThere);
}
