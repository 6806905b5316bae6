// Replays events to reconstruct which tasks ran where at a past time.

import { type ClusterEvent, compareEvents } from "./event.ts";

export type PastTask = {
  readonly id: string;
  readonly name: string;
  readonly node: string;
  readonly revision?: number | undefined;
  /** The placement event that created the task. */
  readonly placed: ClusterEvent;
  /** The task's events up to that time, starting with `placed`. */
  readonly events: readonly ClusterEvent[];
};

export type PastState = {
  /** Tasks that were scheduled and had not ended. */
  readonly tasks: readonly PastTask[];
  /** The latest event of each pending slot. */
  readonly pending: readonly ClusterEvent[];
  /** Events of the services themselves. */
  readonly service: readonly ClusterEvent[];
  /** The namespaces in which the object existed then, or earlier if it was already removed. */
  readonly namespaces: readonly string[];
};

const placementReasons = new Set(["Placed", "Moved"]);
const pendingReasons = new Set(["Pending", "BackingOff"]);

export function reconstructPastState(events: readonly ClusterEvent[], atMs: number): PastState {
  const earlier = events.filter(({ timeMs }) => timeMs <= atMs).toSorted(compareEvents);
  const histories = new Map<string, ClusterEvent[]>();
  const waiting = new Map<string, ClusterEvent>();
  const removed = new Set<string>();
  for (const event of earlier) {
    const { kind, id } = event.object;
    const service = ownerOf(event);
    if (event.reason === "ServiceCreated") removed.delete(service);
    if (event.reason === "ServiceRemoved") {
      removed.add(service);
      for (const [slot, wait] of waiting) if (ownerOf(wait) === service) waiting.delete(slot);
    }
    if (kind !== "task") continue;
    const slot = `${event.object.namespace}/${event.object.name}`;
    // The node that reported it as pending may have applied the removal late.
    if (pendingReasons.has(event.reason) && !removed.has(service)) waiting.set(slot, event);
    if (placementReasons.has(event.reason)) waiting.delete(slot);
    if (id === undefined) continue;
    const history = histories.get(id);
    if (history !== undefined) history.push(event);
    else if (placementReasons.has(event.reason)) histories.set(id, [event]);
  }
  const tasks = [...histories].flatMap(([id, history]): PastTask[] => {
    const [placed] = history;
    const has = (expected: string) => history.some(({ reason }) => reason === expected);
    // A failed task has no container left, so no `Stopped` event follows.
    const hasEnded = has("Stopped") || has("Completed") || (has("Failed") && has("Stopping"));
    if (placed === undefined || hasEnded) return [];
    const { object, node = "", revision } = placed;
    return [{ id, name: object.name, node, revision, placed, events: history }];
  });
  const service = earlier.filter(({ object }) => object.kind === "service");
  const pending = [...waiting.values()];
  const present = [
    ...tasks.map(({ placed }) => placed),
    ...pending,
    ...service.filter((event) => !removed.has(ownerOf(event))),
  ];
  const found = (present.length === 0 ? service : present).map(({ object }) => object.namespace);
  const namespaces = [...new Set(found)].filter((name) => name !== undefined).sort();
  return { tasks, pending, service, namespaces };
}

/** Returns the key of the service that an event, or its task, belongs to. */
function ownerOf({ object: { namespace, service, name } }: ClusterEvent): string {
  return `${namespace}/${service ?? name}`;
}
