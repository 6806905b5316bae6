// Validates event queries, runs them against the cluster's journals, and builds the API views.

import {
  type ActorView,
  ApiError,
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

/** The number of events shown per task or service in a view of the past. */
const maxShownEvents = 20;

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
    // Objects are not validated, since a followed object may not exist yet.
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
      // A query for `web.1` does not match the events of `web`, so they are fetched separately.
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
        const what = `No events found for ${object} at ${timeText(atMs)}.`;
        throw new ApiError("not_found", `${what} See: skein events`);
      }
      const [only, ...others] = past.namespaces;
      if (others.length > 0) {
        const names = past.namespaces.join(", ");
        const what = `"${object}" exists in several namespaces (${names}). Choose one with -n`;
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

/**
 * Returns the services that own the tasks in these events, except one that was requested itself.
 */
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
  const help =
    meant === undefined ? `Valid reasons: ${known.join(", ")}` : `Did you mean ${meant}?`;
  throw new ApiError("invalid", `Unknown event reason "${wrong}". ${help}`);
}

/** Rejects names that appear in no event either, since they are probably misspelled. */
function checkObjects(names: readonly string[], past: readonly ClusterEvent[]): void {
  const wrong = names.find((name) => !past.some(({ object }) => isNamed(object, name)));
  if (wrong === undefined) return;
  const see = "See: skein ls, skein node ls";
  throw new ApiError("not_found", `No object or event matches "${wrong}". ${see}`);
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

/** Returns the last day's events of a service and its tasks, for `skein why`. */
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

/** Reconstructs placement events from the state, for tasks older than the journal. */
function rememberedPlacings(
  state: ClusterState,
  selection: Parameters<typeof placedEvent>[2],
): readonly ClusterEvent[] {
  return [...state.tasks.values()].flatMap((task) => placedEvent(state, task, selection) ?? []);
}

/** Keeps each task's first placement event, so a recorded one wins over a reconstructed one. */
function withoutDoubles(events: readonly ClusterEvent[]): readonly ClusterEvent[] {
  const placed = new Set<string>();
  return events.filter(({ reason, object: { id } }) => {
    if (id === undefined || (reason !== "Placed" && reason !== "Moved")) return true;
    const isFirst = !placed.has(id);
    placed.add(id);
    return isFirst;
  });
}

/** Keeps the first event and the most recent ones. */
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

export function askerView({ tokenId, tokenName, from, node }: Asker): ActorView {
  return {
    tokenId: tokenId ?? null,
    tokenName: tokenName ?? null,
    from: from ?? null,
    node: node || null,
  };
}
