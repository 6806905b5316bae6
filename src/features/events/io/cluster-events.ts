// Lists and follows the events of the whole cluster, by merging the journals of all nodes.

import { deadline } from "../../../lib/async.ts";
import { type Abortable, messageOf, type NodeId, Wakeup } from "../../../lib/index.ts";
import { memberStatus, nodeName } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { fanOut } from "../../../transport/index.ts";
import {
  type ClusterEvent,
  type EventSelection,
  eventIdOf,
  type JournalGap,
  matchesEventSelection,
  maxSelectedEvents,
  NewestEvents,
} from "../index.ts";
import type { EventJournal } from "./event-journal.ts";
import { type FetchEvents, type PeerEventsResponse, serveEvents } from "./events-protocol.ts";

export type ClusterEventsOptions = Pick<
  NodeContext,
  "self" | "state" | "observations" | "network" | "clock" | "logger"
> & {
  readonly journal: EventJournal;
};

/** Events in order, and the unreachable nodes whose observed events are missing. */
export type EventBatch = {
  readonly events: readonly ClusterEvent[];
  readonly unreachable: readonly string[];
  /** Whether older events were omitted. */
  readonly isCut: boolean;
};

/** A node that takes longer is reported as unreachable. */
const nodeTimeoutMs = 3_000;
/** Covers the requests to all nodes. */
const totalTimeoutMs = 8_000;
const maxConcurrentRequests = 16;
/** Changes within this time are sent as one batch. */
const batchMs = 100;
/** How soon a subscription retries unreachable nodes. */
const retryMs = 2_000;
/** How many event ids a subscription keeps for deduplication. */
const maxRemembered = 5_000;

/** How far a subscription has read a node's observed events. */
type Cursor = { readonly sequence: number; readonly sinceMs: number };

/** The state of a subscription between polls. */
type Subscription = {
  /** The client's filter without its limit, which applies only to the initial batch. */
  readonly selection: EventSelection;
  /** Wall-clock time at which the initial batch begins. */
  readonly fromMs: number;
  readonly cursors: Map<NodeId, Cursor>;
  /** Per unreachable node, the monotonic time of the next attempt. */
  readonly retryAtMs: Map<NodeId, number>;
  gaps: readonly JournalGap[];
};

/** Reads committed events from the local journal, and fetches observed events from each peer. */
export class ClusterEvents {
  readonly #options: ClusterEventsOptions;
  readonly #fetch: FetchEvents;

  constructor(options: ClusterEventsOptions) {
    this.#options = options;
    this.#fetch = serveEvents(options, options.journal);
  }

  async list(selection: EventSelection, { signal }: Abortable): Promise<EventBatch> {
    return (await this.#collect(selection, { signal })).found;
  }

  /** Yields the stored events, then batches of new ones, until `signal` aborts. */
  async *follow(selection: EventSelection, { signal }: Abortable): AsyncIterable<EventBatch> {
    const { journal, observations, clock } = this.#options;
    const wakeup = new Wakeup();
    const wake = () => wakeup.wake();
    const stops = [journal.position.subscribe(wake), observations.subscribe(wake)];
    try {
      let position = journal.position.get();
      const { gaps } = journal;
      const { found, cursors } = await this.#collect(selection, { signal });
      const subscription: Subscription = {
        selection: { ...selection, limit: maxSelectedEvents },
        fromMs: (found.isCut ? found.events[0]?.timeMs : undefined) ?? selection.sinceMs,
        cursors,
        retryAtMs: new Map(),
        gaps,
      };
      const sentIds = new Set(found.events.map(eventIdOf));
      let missing = new Set(found.unreachable);
      yield found;
      while (!signal.aborted) {
        await wakeup.wait(clock, { atMostMs: retryMs, signal });
        await clock.sleep(batchMs, { signal });
        wakeup.reset();
        const newest = new NewestEvents(maxSelectedEvents);
        const next = journal.position.get();
        for await (const event of this.#readLocalAfter(position, { signal })) newest.add(event);
        position = next;
        const unreachable = await this.#pollPeers(subscription, newest, signal);
        const events = newest
          .list()
          .filter(
            (event) => matchesEventSelection(event, selection) && !sentIds.has(eventIdOf(event)),
          );
        remember(sentIds, events);
        const newlyUnreachable = unreachable.filter((name) => !missing.has(name));
        missing = new Set(unreachable);
        if (events.length > 0 || newlyUnreachable.length > 0) {
          yield { events, unreachable: newlyUnreachable, isCut: newest.isCut };
        }
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      for (const stop of stops) stop();
    }
  }

  async #collect(
    selection: EventSelection,
    { signal }: Abortable,
  ): Promise<{ readonly found: EventBatch; readonly cursors: Map<NodeId, Cursor> }> {
    const { journal, clock } = this.#options;
    const { sinceMs } = selection;
    const newest = new NewestEvents(selection.limit);
    const cursors = new Map<NodeId, Cursor>();
    let isCut = false;
    const gaps = journal.gaps.filter(({ atMs }) => atMs >= sinceMs);
    const peerQueries = this.#queryAll(
      this.#peers(),
      async (node, callOptions) => {
        const cursor = { sequence: -1, sinceMs };
        const response = await this.#fetch(node, { selection, ...cursor, gaps }, callOptions);
        for (const event of response.events) newest.add(event);
        cursors.set(node, advanceCursor(cursor, response, clock.now()));
        isCut ||= response.isCut;
      },
      signal,
    );
    // Counts the peers' results too: newer events there shorten the local read.
    const isEnough = () => newest.truncateIfFull();
    const readLocal = async () => {
      for await (const event of journal.read(sinceMs, { isEnough, signal })) {
        if (matchesEventSelection(event, selection)) newest.add(event);
      }
    };
    // Awaited together, because an abort rejects both and an unhandled rejection ends the process.
    const [unreachable] = await Promise.all([peerQueries, readLocal()]);
    const found = { events: newest.list(), unreachable, isCut: isCut || newest.isCut };
    return { found, cursors };
  }

  /** Yields the local events after a position, from disk if they have left the cache. */
  async *#readLocalAfter(position: number, { signal }: Abortable): AsyncIterable<ClusterEvent> {
    const { journal, clock } = this.#options;
    const added = journal.after(position);
    if (added !== undefined) yield* added;
    else yield* journal.read(clock.now() - catchUpMs, { signal });
  }

  /**
   * Polls the peers that report new events, or all peers if this node has a new gap. Returns the
   * names of the unreachable ones.
   */
  async #pollPeers(
    subscription: Subscription,
    newest: NewestEvents,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const { journal, state, observations, clock } = this.#options;
    const { selection, fromMs, cursors, retryAtMs } = subscription;
    const { reports } = observations.get();
    const gaps = journal.gaps.filter((gap) => !subscription.gaps.includes(gap));
    subscription.gaps = journal.gaps;
    const nodes = this.#peers().filter((node) => {
      const known = cursors.get(node);
      const head = reports.get(node)?.eventsHead ?? -1;
      const isBehind = known === undefined || head > known.sequence || gaps.length > 0;
      return isBehind || !this.#mayBeReachable(node);
    });
    const isBackingOff = (node: NodeId) => (retryAtMs.get(node) ?? 0) > clock.monotonic();
    const backingOff = nodes.filter(isBackingOff).map((node) => nodeName(state.get(), node));
    const missing = await this.#queryAll(
      nodes.filter((node) => !isBackingOff(node)),
      async (node, callOptions) => {
        const cursor = cursors.get(node) ?? { sequence: -1, sinceMs: fromMs };
        // Cleared on success.
        retryAtMs.set(node, clock.monotonic() + retryMs);
        const sinceMs = gaps.length > 0 ? fromMs : cursor.sinceMs;
        const request = { selection, sequence: cursor.sequence, sinceMs, gaps };
        const response = await this.#fetch(node, request, callOptions);
        retryAtMs.delete(node);
        for (const event of response.events) newest.add(event);
        cursors.set(node, advanceCursor(cursor, response, clock.now()));
      },
      signal,
    );
    return [...missing, ...backingOff];
  }

  #peers(): readonly NodeId[] {
    const { self, state } = this.#options;
    return [...state.get().nodes.keys()].filter((node) => node !== self);
  }

  #mayBeReachable(node: NodeId): boolean {
    const status = memberStatus(this.#options.observations.get(), node);
    return status === "alive" || status === "suspect";
  }

  /**
   * Queries nodes with bounded concurrency and one deadline. Returns the names of the unreachable
   * ones.
   */
  async #queryAll(
    nodes: readonly NodeId[],
    query: (node: NodeId, options: Abortable) => Promise<void>,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const { state, clock, logger } = this.#options;
    using all = deadline(clock, { timeoutMs: totalTimeoutMs, signal });
    const reachable = nodes.filter((node) => this.#mayBeReachable(node));
    const missing = nodes.filter((node) => !this.#mayBeReachable(node));
    const { failures } = await fanOut(reachable, query, {
      clock,
      signal: all.signal,
      timeoutMs: nodeTimeoutMs,
      concurrency: maxConcurrentRequests,
    });
    for (const [node, error] of failures) {
      logger.debug({ node, error: messageOf(error) }, "cannot fetch events");
      missing.push(node);
    }
    signal.throwIfAborted();
    return missing.map((node) => nodeName(state.get(), node)).sort();
  }
}

/** How far back a subscription reads when it has fallen behind the cache. */
const catchUpMs = 60_000;

function advanceCursor(before: Cursor, { head, events }: PeerEventsResponse, now: number): Cursor {
  // The overlap allows for clock skew. Duplicates are filtered later.
  const newestMs = events.at(-1)?.timeMs ?? before.sinceMs;
  const sinceMs = Math.min(Math.max(before.sinceMs, newestMs - catchUpMs), now);
  return { sequence: Math.max(before.sequence, head), sinceMs };
}

function remember(sentIds: Set<string>, events: readonly ClusterEvent[]): void {
  for (const event of events) sentIds.add(eventIdOf(event));
  for (const identity of sentIds) {
    if (sentIds.size <= maxRemembered) return;
    sentIds.delete(identity);
  }
}
