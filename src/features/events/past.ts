import { type ClusterEvent, compareEvents } from "./event.ts";

/** A task as the history shows it at one time. */
export type PastTask = {
  readonly id: string;
  readonly name: string;
  readonly node: string;
  readonly revision?: number | undefined;
  /** The decision that created it. */
  readonly placed: ClusterEvent;
  /** What had happened to it up to then, the decision first. */
  readonly events: readonly ClusterEvent[];
};

export type Past = {
  /** That had been placed and had not ended. */
  readonly tasks: readonly PastTask[];
  /** Of what waited: why. */
  readonly pending: readonly ClusterEvent[];
  /** Of services themselves. */
  readonly service: readonly ClusterEvent[];
  /** Where this was; of what was nowhere any more: where it had been. */
  readonly namespaces: readonly string[];
};

const placings = new Set(["Placed", "Moved"]);
const waits = new Set(["Pending", "BackingOff"]);

/** What was where at a time, by the events up to it. */
export function pastOf(events: readonly ClusterEvent[], atMs: number): Past {
  const earlier = events.filter(({ timeMs }) => timeMs <= atMs).toSorted(compareEvents);
  const lives = new Map<string, ClusterEvent[]>();
  const waiting = new Map<string, ClusterEvent>();
  const removed = new Set<string>();
  for (const event of earlier) {
    const { kind, id } = event.object;
    const service = ownerOf(event);
    if (event.reason === "ServiceCreated") removed.delete(service);
    if (event.reason === "ServiceRemoved") {
      removed.add(service);
      for (const [place, wait] of waiting) if (ownerOf(wait) === service) waiting.delete(place);
    }
    if (kind !== "task") continue;
    const place = `${event.object.namespace}/${event.object.name}`;
    // Whoever saw it wait may have heard of the removal late.
    if (waits.has(event.reason) && !removed.has(service)) waiting.set(place, event);
    if (placings.has(event.reason)) waiting.delete(place);
    if (id === undefined) continue;
    const life = lives.get(id);
    if (life !== undefined) life.push(event);
    else if (placings.has(event.reason)) lives.set(id, [event]);
  }
  const tasks = [...lives].flatMap(([id, life]): PastTask[] => {
    const [placed] = life;
    const has = (wanted: string) => life.some(({ reason }) => reason === wanted);
    // What was given up has no container whose end could be told.
    const hasEnded = has("Stopped") || has("Completed") || (has("Failed") && has("Stopping"));
    if (placed === undefined || hasEnded) return [];
    const { object, node = "", revision } = placed;
    return [{ id, name: object.name, node, revision, placed, events: life }];
  });
  const service = earlier.filter(({ object }) => object.kind === "service");
  const pending = [...waiting.values()];
  const present = [
    ...tasks.map(({ placed }) => placed),
    ...pending,
    ...service.filter((event) => !removed.has(ownerOf(event))),
  ];
  const places = (present.length === 0 ? service : present).map(({ object }) => object.namespace);
  const namespaces = [...new Set(places)].filter((name) => name !== undefined).sort();
  return { tasks, pending, service, namespaces };
}

/** The service that an event is about, also where it is about one of its tasks. */
function ownerOf({ object: { namespace, service, name } }: ClusterEvent): string {
  return `${namespace}/${service ?? name}`;
}
