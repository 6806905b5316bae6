import {
  ApiError,
  type AskerView,
  type EventsView,
  type EventView,
  type WhyView,
} from "../../../api/contract/index.ts";
import type { ServiceKey } from "../../../lib/index.ts";
import { nearest } from "../../../lib/nearest.ts";
import { timeText } from "../../../lib/time-text.ts";
import type { Asker, ClusterState } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventsBackend } from "../event-handlers.ts";
import {
  type ClusterEvent,
  type EventObject,
  eventReasons,
  identityOf,
  isNamed,
  isWithin,
  maxSelectedEvents,
  nodeObject,
  objectText,
  pastOf,
  placedEvent,
  serviceObject,
  taskObject,
} from "../index.ts";
import type { ClusterEvents, EventsFound } from "./cluster-events.ts";

/** So many of a task, and of its service, are shown of the past. */
const maxShownEvents = 20;

/** The history, as the API shows it. */
export function eventsBackend({
  events,
  state,
}: Pick<NodeContext, "state"> & {
  readonly events: Pick<ClusterEvents, "list" | "follow">;
}): EventsBackend {
  async function* follow(...wanted: Parameters<ClusterEvents["follow"]>) {
    for await (const found of events.follow(...wanted)) yield eventsView(found);
  }

  return {
    events: async (query, wanted) => {
      checkReasons(query.reasons);
      const found = await events.list(query, wanted);
      if (found.events.length === 0) {
        const past = { ...query, reasons: [], types: [], sinceMs: 0, limit: maxSelectedEvents };
        const unknown = query.objects.filter((name) => !isInState(state.get(), name, query.within));
        const known = unknown.length === 0 ? [] : (await events.list(past, wanted)).events;
        checkObjects(unknown, known);
      }
      return eventsView(found);
    },
    // What is followed may have its first event yet to come.
    followEvents: (query, wanted) => {
      checkReasons(query.reasons);
      return follow(query, wanted);
    },
    whyThen: async ({ namespace, within, object, atMs }, wanted) => {
      const selection = {
        namespace,
        within,
        objects: [object],
        reasons: [],
        types: [],
        sinceMs: 0,
        untilMs: atMs,
        limit: maxSelectedEvents,
      };
      const found = await events.list(selection, wanted);
      const remembered = rememberedPlacings(state.get(), selection).filter((event) =>
        isWithin(event.object, within),
      );
      // Who asks for `web.1` is not given what became of `web` with it.
      const objects = othersOwning(found.events, object);
      const reasons = ["ServiceCreated", "ServiceRemoved"];
      const lives =
        objects.length === 0
          ? []
          : (await events.list({ ...selection, objects, reasons }, wanted)).events;
      const known = withoutDoubles([...found.events, ...remembered, ...lives]);
      const past = pastOf(known, atMs);
      const service = past.service.filter((event) => isNamed(event.object, object));
      if (past.tasks.length + past.pending.length + service.length === 0) {
        const what = `Nothing is known of ${object} at ${timeText(atMs)}.`;
        throw new ApiError("not_found", `${what} See: skein events`);
      }
      const [only, ...others] = past.namespaces;
      if (others.length > 0) {
        const names = past.namespaces.join(", ");
        const what = `"${object}" exists in several namespaces (${names}). Say which with -n`;
        throw new ApiError("invalid", what);
      }
      return {
        object,
        at: timeText(atMs),
        keptSince: found.events[0] === undefined ? null : timeText(found.events[0].timeMs),
        tasks: past.tasks.map((task) => ({
          name: task.name,
          id: task.id,
          node: task.node,
          revision: task.revision ?? null,
          state: task.events.at(-1)?.reason ?? "",
          placedAt: timeText(task.placed.timeMs),
          index: task.placed.index,
          events: lastOf(task.events),
        })),
        pending: past.pending.map(eventView),
        service: lastOf(service.filter((event) => event.object.namespace === only)),
        unreachable: [...found.unreachable],
      };
    },
  };
}

/** The services whose tasks these events are about, but for those that are asked for themselves. */
function othersOwning(events: readonly ClusterEvent[], asked: string): readonly string[] {
  const services = events.flatMap(({ object: { kind, namespace, service } }) =>
    kind === "task" && service !== undefined ? [{ kind: "service", namespace, name: service }] : [],
  );
  return [...new Set(services.filter((each) => !isNamed(each, asked)).map(objectText))];
}

function checkReasons(reasons: readonly string[]): void {
  const known = Object.keys(eventReasons);
  const names = new Set(known.map((each) => each.toLowerCase()));
  const wrong = reasons.find((each) => !names.has(each.toLowerCase()));
  if (wrong === undefined) return;
  const meant = nearest(wrong, known);
  const help = meant === undefined ? `Reasons are: ${known.join(", ")}` : `Did you mean ${meant}?`;
  throw new ApiError("invalid", `"${wrong}" is no reason of events. ${help}`);
}

/** Of what is there nothing may have happened lately; what never was is mostly misspelt. */
function checkObjects(names: readonly string[], past: readonly ClusterEvent[]): void {
  const wrong = names.find((name) => !past.some(({ object }) => isNamed(object, name)));
  if (wrong === undefined) return;
  const see = "See: skein ls, skein node ls";
  throw new ApiError("not_found", `Nothing is known of "${wrong}". ${see}`);
}

function isInState(state: ClusterState, name: string, within?: readonly string[]): boolean {
  const isMeant = (object: EventObject) => isNamed(object, name) && isWithin(object, within);
  return (
    name === "cluster" ||
    [...state.services.keys()].some((key) => isMeant(serviceObject(key))) ||
    [...state.nodes.keys()].some((id) => isMeant(nodeObject(state, id))) ||
    [...state.tasks.values()].some((task) => isMeant(taskObject(state, task)))
  );
}

const latelyMs = 86_400_000;
const maxLately = 500;

/** What happened to a service and its tasks, for `skein why`. */
export async function lately(
  events: ClusterEvents,
  service: ServiceKey,
  { now, signal }: { readonly now: number; readonly signal: AbortSignal },
): Promise<Pick<WhyView, "events" | "unreachable">> {
  const selection = {
    objects: [service],
    reasons: [],
    types: [],
    sinceMs: now - latelyMs,
    limit: maxLately,
  };
  const view = eventsView(await events.list(selection, { signal }));
  return { events: view.events, unreachable: view.unreachable };
}

/** Tasks that were placed before the history begins say by themselves why. */
function rememberedPlacings(
  state: ClusterState,
  selection: Parameters<typeof placedEvent>[2],
): readonly ClusterEvent[] {
  return [...state.tasks.values()].flatMap((task) => placedEvent(state, task, selection) ?? []);
}

/** What the history has of a task comes before what the task says. */
function withoutDoubles(events: readonly ClusterEvent[]): readonly ClusterEvent[] {
  const placed = new Set<string>();
  return events.filter(({ reason, object: { id } }) => {
    if (id === undefined || (reason !== "Placed" && reason !== "Moved")) return true;
    const isFirst = !placed.has(id);
    placed.add(id);
    return isFirst;
  });
}

/** The first, and the last ones. */
function lastOf(events: readonly ClusterEvent[]): EventView[] {
  const kept =
    events.length <= maxShownEvents
      ? events
      : [...events.slice(0, 1), ...events.slice(1 - maxShownEvents)];
  return kept.map(eventView);
}

function eventsView({ events, unreachable, isCut }: EventsFound): EventsView {
  return { events: events.map(eventView), unreachable: [...unreachable], isCut };
}

function eventView(event: ClusterEvent): EventView {
  const { object, timeMs, type, reason, node, message, revision, index, by } = event;
  return {
    id: identityOf(event),
    time: timeText(timeMs),
    type,
    reason,
    object: objectText(object),
    objectId: object.id ?? null,
    namespace: object.namespace ?? null,
    service: object.kind === "service" ? object.name : (object.service ?? null),
    node: node ?? null,
    message,
    revision: revision ?? null,
    index,
    isAgreed: by === "log",
    ...(event.failure && { failure: event.failure }),
    ...(event.pending && { pending: event.pending }),
    ...(event.asker && { by: askerView(event.asker) }),
  };
}

export function askerView({ tokenId, tokenName, from, node }: Asker): AskerView {
  return {
    tokenId: tokenId ?? null,
    tokenName: tokenName ?? null,
    from: from ?? null,
    node: node || null,
  };
}
