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
/** Some things become wrong, or right, by time alone; and some that are read here tell nobody. */
const resyncMs = 1_000;
/** The pause between two looks is so many times what one took, within these bounds. */
const pauseFactor = 100;
const pauseMinMs = 200;
const pauseMaxMs = 1_000;
const retrying = { resyncMs, retryMaxMs: 5_000, failureMessage: "watch not kept up" };
const maxEvents = 100;
/** A first document waits so long for other machines' events; later ones come as changes. */
const firstEventsMs = 150;

export type FeedOptions = {
  readonly tables: Tables;
  /** All rows but the events, as they are now. Who looks again within a second may say so. */
  readonly read: (options?: { readonly looksAgain: boolean }) => Contents;
  /** When one of these changes, rows may have. */
  readonly cells: readonly ReadableCell<unknown>[];
  readonly history: Pick<EventsBackend, "followEvents">;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Keeps the tables up to date for as long as anybody reads them, and tells each reader what is new. */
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

  /** Something has changed that no cell tells of. */
  wake(): void {
    this.#looking?.wake();
  }

  /**
   * Each document is made when the reader takes it, from all that has changed since its last one:
   * nothing is queued for one that is slow.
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
    // Also while it waits for a client that takes nothing.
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

  /** Starts and ends the work that the present readers need. */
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
        // Told with the next look, so that none costs a document of its own while rows are due.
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
