import { clusterObject, type EventDraft } from "./event.ts";
import type { StateTransition } from "./state-transition.ts";

/**
 * Derives events for secrets, configs and registry credentials. They hold only names and versions.
 */
export function storedValueEvents({ before, after }: StateTransition): readonly EventDraft[] {
  if (before.values === after.values) return [];
  const drafts: EventDraft[] = [];
  for (const [key, { current }] of after.values ?? []) {
    if (current === (before.values?.get(key)?.current ?? 0)) continue;
    const message = `The ${key} is at version ${current}.`;
    drafts.push({ reason: "ValueSet", object: clusterObject, message });
  }
  for (const key of before.values?.keys() ?? []) {
    if (after.values?.has(key)) continue;
    drafts.push({
      reason: "ValueRemoved",
      object: clusterObject,
      message: `The ${key} was removed.`,
    });
  }
  return drafts;
}
