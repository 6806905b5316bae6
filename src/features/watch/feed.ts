// Streams a snapshot and then row changes to each subscriber of the watch API.

import type { EventView, WatchDocument } from "../../api/contract/index.ts";
import {
  type Abortable,
  type Clock,
  type Controller,
  type Logger,
  type ReadableCell,
  startController,
  Wakeup,
} from "../../lib/index.ts";
import { timeText } from "../../lib/time-text.ts";
import { compareText } from "../../model/state/index.ts";
import type { EventsBackend } from "../events/event-handlers.ts";
import { partsFor } from "./documents.ts";
import type { Reader } from "./reader.ts";
import type { Contents, Tables } from "./tables.ts";

export const signOfLifeMs = 10_000;
/** Some rows change with time alone, and some inputs send no notification. */
const resyncMs = 1_000;
/**
 * The pause between refreshes is this multiple of the last one's duration, within the bounds below.
 */
const pauseFactor = 100;
const pauseMinMs = 200;
const pauseMaxMs = 1_000;
const retrying = { resyncMs, retryMaxMs: 5_000, failureMessage: "cannot refresh the watch feed" };
const maxEvents = 100;
/** How long the first document waits for peers' events. Later ones arrive as changes. */
const firstEventsMs = 150;

export type FeedOptions = {
  readonly tables: Tables;
  /**
   * Returns the current rows, except events. `isPeriodic` means that another read follows within a
   * second.
   */
  readonly read: (options?: { readonly looksAgain: boolean }) => Contents;
  /** A change in any of these triggers a refresh. */
  readonly cells: readonly ReadableCell<unknown>[];
  readonly history: Pick<EventsBackend, "followEvents">;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Keeps the tables current while there are subscribers, and sends each its changes. */
export class Feed {
  readonly #options: FeedOptions;
  readonly #readers = new Map<Wakeup, Reader>();
  #events: Pick<Contents, "events"> = {};
  #looking: Controller | undefined;
  #following: { readonly controller: Controller; readonly first: Promise<void> } | undefined;

  constructor(options: FeedOptions) {
    this.#options = options;
  }

  get hasReaders(): boolean {
    return this.#readers.size > 0;
  }

  /** Triggers a refresh for a change that no cell reports. */
  wake(): void {
    this.#looking?.wake();
  }

  /**
   * Each document is built on demand from all changes since the previous one, so nothing queues up
   * for a slow subscriber.
   */
  async *documents(
    reader: Reader,
    { after, signal }: { readonly after: string | undefined; readonly signal: AbortSignal },
  ): AsyncIterable<WatchDocument> {
    const { tables, clock } = this.#options;
    const news = new Wakeup();
    const leave = () => {
      this.#readers.delete(news);
      this.#serveReaders();
    };
    this.#readers.set(news, reader);
    // Unsubscribes even while the generator is suspended on a stalled client.
    signal.addEventListener("abort", leave, { once: true });
    try {
      this.#serveReaders();
      if (reader.topics.has("events")) await this.#firstEvents(signal);
      this.#update(this.#options.read());
      let index = after;
      let toldAtMs: number | undefined;
      while (!signal.aborted) {
        news.reset();
        const changes = index === undefined ? undefined : tables.since(index);
        const parts = partsFor(reader, changes ?? tables.all(), { isSnapshot: !changes });
        index = tables.index;
        const isNews = toldAtMs === undefined || Object.keys(parts).length > 0;
        if (isNews || clock.monotonic() - (toldAtMs ?? 0) >= signOfLifeMs) {
          const kind = changes === undefined ? "snapshot" : isNews ? "changes" : "alive";
          toldAtMs = clock.monotonic();
          yield { kind, index, time: timeText(clock.now()), ...parts };
        }
        const atMostMs = Math.max(1, (toldAtMs ?? 0) + signOfLifeMs - clock.monotonic());
        await news.wait(clock, { atMostMs, signal });
      }
    } finally {
      signal.removeEventListener("abort", leave);
      leave();
    }
  }

  #update(contents: Contents): void {
    if (!this.#options.tables.update({ ...contents, ...this.#events })) return;
    for (const news of this.#readers.keys()) news.wake();
  }

  /** Starts or stops the background work that the current subscribers need. */
  #serveReaders(): void {
    if (this.hasReaders) this.#looking ??= this.#startLooking();
    else {
      void this.#looking?.[Symbol.asyncDispose]();
      this.#looking = undefined;
    }
    if (this.#readers.values().some(({ topics }) => topics.has("events"))) {
      this.#following ??= this.#startFollowing();
    } else {
      void this.#following?.controller[Symbol.asyncDispose]();
      this.#following = undefined;
    }
  }

  #startLooking(): Controller {
    const { cells, read, clock, logger } = this.#options;
    let nextAtMs = clock.monotonic() + pauseMinMs;
    const reconcile = async () => {
      const fromMs = clock.monotonic();
      this.#update(read({ looksAgain: true }));
      const pauseMs = pauseFactor * (clock.monotonic() - fromMs);
      nextAtMs = clock.monotonic() + Math.min(Math.max(pauseMs, pauseMinMs), pauseMaxMs);
    };
    // Never zero, so that changes made in the same tick share a document.
    const delayMs = () => Math.max(1, nextAtMs - clock.monotonic());
    return startController({ ...retrying, watch: cells, reconcile, delayMs, clock, logger });
  }

  #startFollowing(): { readonly controller: Controller; readonly first: Promise<void> } {
    const { clock, logger } = this.#options;
    const { promise: first, resolve } = Promise.withResolvers<void>();
    const query = { objects: [], reasons: [], types: [], sinceMs: 0, limit: maxEvents };
    let newest: readonly EventView[] = [];
    const reconcile = async ({ signal }: Abortable) => {
      for await (const { events } of this.#options.history.followEvents(query, { signal })) {
        signal.throwIfAborted();
        const once = new Map([...newest, ...events].map((event) => [event.id, event]));
        newest = [...once.values()].sort((a, b) => compareText(a.time, b.time)).slice(-maxEvents);
        // Sent with the next refresh, so that events share a document with row changes.
        this.#events = { events: newest };
        this.wake();
        resolve();
      }
    };
    return { controller: startController({ ...retrying, reconcile, clock, logger }), first };
  }

  async #firstEvents(signal: AbortSignal): Promise<void> {
    const come = new Wakeup();
    void this.#following?.first.then(() => come.wake());
    await come.wait(this.#options.clock, { atMostMs: firstEventsMs, signal });
  }
}
