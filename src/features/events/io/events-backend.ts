// Validates event queries, runs them against the cluster's journals, and builds the API views.

import {
  ApiError,
  type EventsView,
  type EventView,
  type WhyView,
} from "../../../api/contract/index.ts";
import { toActorView } from "../../../api/views/actor-view.ts";
import { findClosestMatch } from "../../../lib/did-you-mean.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import type { ServiceKey } from "../../../lib/index.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventsBackend } from "../event-handlers.ts";
import {
  type ClusterEvent,
  type EventObject,
  eventIdOf,
  eventReasons,
  formatEventObject,
  isInNamespaces,
  matchesObjectName,
  maxSelectedEvents,
  nodeObject,
  reconstructPastState,
  reconstructPlacedEvent,
  serviceObject,
  taskObject,
} from "../index.ts";
import type { ClusterEvents, EventBatch } from "./cluster-events.ts";

/** The number of events shown per task or service in a view of the past. */
const maxShownEvents = 20;

export function createEventsBackend({
  events,
  state,
}: Pick<NodeContext, "state"> & {
  readonly events: Pick<ClusterEvents, "list" | "follow">;
}): EventsBackend {
  async function* follow(...options: Parameters<ClusterEvents["follow"]>) {
    for await (const found of events.follow(...options)) yield eventsView(found);
  }

  return {
    events: async (query, options) => {
      checkReasons(query.reasons);
      const found = await events.list(query, options);
      if (found.events.length === 0) {
        const past = { ...query, reasons: [], types: [], sinceMs: 0, limit: maxSelectedEvents };
        const unknown = query.objects.filter((name) => !isInState(state.get(), name, query.within));
        const known = unknown.length === 0 ? [] : (await events.list(past, options)).events;
        checkObjects(unknown, known);
      }
      return eventsView(found);
    },
    // Objects are not validated, since a followed object may not exist yet.
    followEvents: (query, options) => {
      checkReasons(query.reasons);
      return follow(query, options);
    },
    whyThen: async ({ namespace, within, object, atMs }, options) => {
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
      const found = await events.list(selection, options);
      const reconstructed = reconstructPlacements(state.get(), selection).filter((event) =>
        isInNamespaces(event.object, within),
      );
      // A query for `web.1` does not match the events of `web`, so they are fetched separately.
      const objects = findOwningServices(found.events, object);
      const reasons = ["ServiceCreated", "ServiceRemoved"];
      const lifecycle =
        objects.length === 0
          ? []
          : (await events.list({ ...selection, objects, reasons }, options)).events;
      const known = dedupePlacements([...found.events, ...reconstructed, ...lifecycle]);
      const past = reconstructPastState(known, atMs);
      const service = past.service.filter((event) => matchesObjectName(event.object, object));
      if (past.tasks.length + past.pending.length + service.length === 0) {
        const what = `No events found for ${object} at ${formatIsoTime(atMs)}.`;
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
        at: formatIsoTime(atMs),
        keptSince: found.events[0] === undefined ? null : formatIsoTime(found.events[0].timeMs),
        tasks: past.tasks.map((task) => ({
          name: task.name,
          id: task.id,
          node: task.node,
          revision: task.revision ?? null,
          state: task.events.at(-1)?.reason ?? "",
          placedAt: formatIsoTime(task.placed.timeMs),
          index: task.placed.index,
          events: abridge(task.events),
        })),
        pending: past.pending.map(eventView),
        service: abridge(service.filter((event) => event.object.namespace === only)),
        unreachable: [...found.unreachable],
      };
    },
  };
}

/**
 * Returns the services that own the tasks in these events, except one that was requested itself.
 */
function findOwningServices(events: readonly ClusterEvent[], requested: string): readonly string[] {
  const services = events.flatMap(({ object: { kind, namespace, service } }) =>
    kind === "task" && service !== undefined ? [{ kind: "service", namespace, name: service }] : [],
  );
  return [
    ...new Set(
      services.filter((each) => !matchesObjectName(each, requested)).map(formatEventObject),
    ),
  ];
}

function checkReasons(reasons: readonly string[]): void {
  const known = Object.keys(eventReasons);
  const names = new Set(known.map((each) => each.toLowerCase()));
  const wrong = reasons.find((each) => !names.has(each.toLowerCase()));
  if (wrong === undefined) return;
  const suggestion = findClosestMatch(wrong, known);
  const help =
    suggestion === undefined ? `Valid reasons: ${known.join(", ")}` : `Did you mean ${suggestion}?`;
  throw new ApiError("invalid", `Unknown event reason "${wrong}". ${help}`);
}

/** Rejects names that appear in no event either, since they are probably misspelled. */
function checkObjects(names: readonly string[], past: readonly ClusterEvent[]): void {
  const wrong = names.find((name) => !past.some(({ object }) => matchesObjectName(object, name)));
  if (wrong === undefined) return;
  const see = "See: skein ls, skein node ls";
  throw new ApiError("not_found", `No object or event matches "${wrong}". ${see}`);
}

function isInState(state: ClusterState, name: string, within?: readonly string[]): boolean {
  const matches = (object: EventObject) =>
    matchesObjectName(object, name) && isInNamespaces(object, within);
  return (
    name === "cluster" ||
    [...state.services.keys()].some((key) => matches(serviceObject(key))) ||
    [...state.nodes.keys()].some((id) => matches(nodeObject(state, id))) ||
    [...state.tasks.values()].some((task) => matches(taskObject(state, task)))
  );
}

const recentWindowMs = 86_400_000;
const maxRecentEvents = 500;

/** Returns the last day's events of a service and its tasks, for `skein why`. */
export async function listRecentEvents(
  events: ClusterEvents,
  service: ServiceKey,
  { now, signal }: { readonly now: number; readonly signal: AbortSignal },
): Promise<Pick<WhyView, "events" | "unreachable">> {
  const selection = {
    objects: [service],
    reasons: [],
    types: [],
    sinceMs: now - recentWindowMs,
    limit: maxRecentEvents,
  };
  const view = eventsView(await events.list(selection, { signal }));
  return { events: view.events, unreachable: view.unreachable };
}

/** Reconstructs placement events from the state, for tasks older than the journal. */
function reconstructPlacements(
  state: ClusterState,
  selection: Parameters<typeof reconstructPlacedEvent>[2],
): readonly ClusterEvent[] {
  return [...state.tasks.values()].flatMap(
    (task) => reconstructPlacedEvent(state, task, selection) ?? [],
  );
}

/** Keeps each task's first placement event, so a recorded one wins over a reconstructed one. */
function dedupePlacements(events: readonly ClusterEvent[]): readonly ClusterEvent[] {
  const placed = new Set<string>();
  return events.filter(({ reason, object: { id } }) => {
    if (id === undefined || (reason !== "Placed" && reason !== "Moved")) return true;
    const isFirst = !placed.has(id);
    placed.add(id);
    return isFirst;
  });
}

/** Keeps the first event and the most recent ones. */
function abridge(events: readonly ClusterEvent[]): EventView[] {
  const kept =
    events.length <= maxShownEvents
      ? events
      : [...events.slice(0, 1), ...events.slice(1 - maxShownEvents)];
  return kept.map(eventView);
}

function eventsView({ events, unreachable, isCut }: EventBatch): EventsView {
  return { events: events.map(eventView), unreachable: [...unreachable], isCut };
}

function eventView(event: ClusterEvent): EventView {
  const { object, timeMs, type, reason, node, message, revision, index, by } = event;
  return {
    id: eventIdOf(event),
    time: formatIsoTime(timeMs),
    type,
    reason,
    object: formatEventObject(object),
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
    ...(event.asker && { by: toActorView(event.asker) }),
  };
}
