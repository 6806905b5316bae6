import { describeLoss, locationNodeName } from "../../model/state/index.ts";
import type { EventDraft } from "./event.ts";
import type { StateTransition } from "./state-transition.ts";

/** Derives an event for each node on which a committed entry marks data as lost. */
export function storageEvents({ before, after }: StateTransition): readonly EventDraft[] {
  if (before.storage === after.storage) return [];
  return [...(after.storage ?? [])].flatMap(([name, record]) => {
    const earlier = before.storage?.get(name);
    if (earlier === undefined || earlier === record) return [];
    const losses = record.locations.filter(
      ({ lost, nodeId }) =>
        lost && earlier.locations.some((each) => each.nodeId === nodeId && !each.lost),
    );
    return [...new Map(losses.map((each) => [each.nodeId, each])).values()].map((location) => ({
      reason: "VolumeLost" as const,
      object: { kind: "volume" as const, name, namespace: record.namespace },
      node: locationNodeName(after, location),
      message: `Tasks that use it cannot start: ${describeLoss(after, name, location)}.`,
    }));
  });
}
