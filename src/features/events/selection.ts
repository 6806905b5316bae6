import { isInScope } from "../../model/state/namespace-scope.ts";
import {
  type ClusterEvent,
  compareEvents,
  type EventObject,
  eventIdOf,
  formatEventObject,
} from "./event.ts";
import type { EventType } from "./reasons.ts";

/** An event filter. An empty list matches everything. */
export type EventSelection = {
  /** Wall-clock time. */
  readonly sinceMs: number;
  readonly untilMs?: number | undefined;
  readonly namespace?: string | undefined;
  /** Excludes other namespaces. Events without a namespace still match. */
  readonly within?: readonly string[] | undefined;
  /** `web`, `web.2`, `shop/web`, `node/n1`, or a full id. A service name also matches its tasks. */
  readonly objects: readonly string[];
  readonly reasons: readonly string[];
  readonly types: readonly EventType[];
  /** Keeps only this many of the newest events. */
  readonly limit: number;
};

/** The upper bound of `limit`. */
export const maxSelectedEvents = 10_000;

export function matchesEventSelection(event: ClusterEvent, selection: EventSelection): boolean {
  const { sinceMs, untilMs, namespace, objects, reasons, types } = selection;
  if (event.timeMs < sinceMs || (untilMs !== undefined && event.timeMs > untilMs)) return false;
  if (namespace !== undefined && event.object.namespace !== namespace) return false;
  if (!isInNamespaces(event.object, selection.within)) return false;
  if (types.length > 0 && !types.includes(event.type)) return false;
  const reason = event.reason.toLowerCase();
  if (reasons.length > 0 && !reasons.some((each) => each.toLowerCase() === reason)) return false;
  return objects.length === 0 || objects.some((name) => matchesObjectName(event.object, name));
}

export function isInNamespaces(
  { namespace }: EventObject,
  within: EventSelection["within"],
): boolean {
  return namespace === undefined || isInScope(within, namespace);
}

/** Whether an entry of `objects` refers to this object. */
export function matchesObjectName(object: EventObject, text: string): boolean {
  const { name, namespace, service, id } = object;
  if (text === name || text === service || text === id || text === formatEventObject(object))
    return true;
  if (matchesApiObject(object, text)) return true;
  return (
    namespace !== undefined &&
    (text === `${namespace}/${name}` || text === `${namespace}/${service}`)
  );
}

/**
 * A Kubernetes kind may be written as for kubectl: `secret/db`, or `secret/shop/db`. The record of a
 * list has the name `*`, and matches every object that the list could have included.
 */
function matchesApiObject({ kind, namespace, name }: EventObject, text: string): boolean {
  if (kind === kind.toLowerCase()) return false;
  const [, wantedKind, wantedNamespace, wantedName] =
    /^(\w+)\/(?:([^/]+)\/)?([^/]+)$/.exec(text.toLowerCase()) ?? [];
  const isInScope =
    [namespace, undefined].includes(wantedNamespace) || (name === "*" && !namespace);
  return wantedKind === kind.toLowerCase() && isInScope && [wantedName, "*"].includes(name);
}

/** Collects events in any order, deduplicates them and keeps the newest. */
export class NewestEvents {
  readonly #limit: number;
  #events: ClusterEvent[] = [];
  #isTruncated = false;

  constructor(limit: number) {
    this.#limit = Math.max(1, Math.min(limit, maxSelectedEvents));
  }

  add(event: ClusterEvent): void {
    this.#events.push(event);
    if (this.#events.length > 2 * this.#limit + 1_000) this.#compact();
  }

  /**
   * Whether the limit is reached, so that older events need not be read. If so, marks the result
   * truncated.
   */
  truncateIfFull(): boolean {
    this.#compact();
    if (this.#events.length < this.#limit) return false;
    this.#isTruncated = true;
    return true;
  }

  /** Whether events were dropped. */
  get isCut(): boolean {
    this.#compact();
    return this.#isTruncated;
  }

  /** Oldest first. */
  list(): readonly ClusterEvent[] {
    this.#compact();
    return this.#events;
  }

  #compact(): void {
    const seen = new Set<string>();
    const unique: ClusterEvent[] = [];
    // If several nodes report an event, the earliest report is kept.
    for (const event of this.#events.sort(compareEvents)) {
      const identity = eventIdOf(event);
      if (seen.has(identity)) continue;
      seen.add(identity);
      unique.push(event);
    }
    if (unique.length > this.#limit) this.#isTruncated = true;
    this.#events = unique.slice(-this.#limit);
  }
}
