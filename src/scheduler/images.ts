import { imagesAhead, maxImagesAhead, rulesOf, type Task } from "../model/state/index.ts";
import type { Draft } from "./draft.ts";
import { explainAwaitedImage, explainMissingImage } from "./explain/explain.ts";
import type { Facts } from "./facts.ts";
import type { Position } from "./positions.ts";

/** With so many attempts in vain it is the version that is wrong. */
const hopelessFailures = 3;

/**
 * Whether what leaves a place has to stay still, as its node has not fetched the image of its
 * successor yet: nothing would serve meanwhile, and for ever if there is no such image.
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

/** Whether the node of a task has tried in vain, again and again, to fetch what is to follow it. */
export function hasHopelessImage(facts: Facts, task: Task): boolean {
  return missingImages(facts, task).some(({ failures }) => failures >= hopelessFailures);
}

/** Whether the node of a place is still at fetching what is to follow there. */
export function isFetching(facts: Facts, { leaving }: Position): boolean {
  return leaving.some(
    ({ task }) =>
      // Without an engine it does not even fail at it, and would hold up all others for ever.
      facts.nodes.get(task.nodeId)?.report?.isEngineSilent !== true &&
      missingImages(facts, task).some(({ failures }) => failures < hopelessFailures),
  );
}

function missingImages(facts: Facts, task: Task) {
  const report = facts.nodes.get(task.nodeId)?.report;
  // An older daemon fetches nothing ahead, and a report may have no room for all.
  if (report === undefined || rulesOf(report) < 2) return [];
  const known = new Map((report.images ?? []).map((each) => [each.image, each]));
  if (known.size >= maxImagesAhead) return [];
  return imagesAhead(facts.state, task, facts.status(task))
    .map((image) => known.get(image) ?? { image, isThere: false, failures: 0, message: "" })
    .filter(({ isThere }) => !isThere);
}
