// Serves the alert list and the watch stream from one alert evaluator.

import type { QueuedChangeView } from "../../api/contract/cluster/offline-queue.ts";
import type { Alert, WatchDocument } from "../../api/contract/index.ts";
import type { ClusterFacts } from "../../api/views/views-of-state.ts";
import {
  type Clock,
  type Logger,
  type Random,
  type ReadableCell,
  randomName,
  Wakeup,
} from "../../lib/index.ts";
import type { FactsSource } from "../../node/facts.ts";
import { type AlertEvaluation, AlertEvaluator, type AlertInputs } from "../alerts/index.ts";
import type { EventsBackend } from "../events/event-handlers.ts";
import { Feed, type FeedOptions } from "./feed.ts";
import { type Asking, isShown, readerOf } from "./reader.ts";
import { Recollection } from "./recollection.ts";
import { attentionRow, RowMaker } from "./row-maker.ts";
import { Tables } from "./tables.ts";

/**
 * How long rows are kept after the last subscriber, so that a reconnecting one needs no snapshot.
 */
export const keptMs = 120_000;
/** How long a response waits for the event journal to supply the cause of a failed update. */
const recallMs = 500;

export type LiveOptions = {
  readonly backend: FactsSource &
    Pick<EventsBackend, "events" | "followEvents"> & {
      readonly intents: { views(): readonly QueuedChangeView[] };
    };
  /** A change in any of these may change the facts. */
  readonly cells: readonly ReadableCell<unknown>[];
  /** Inputs that are local to this daemon. */
  readonly own: () => Pick<
    AlertInputs,
    "warnings" | "startedAtMs" | "leaderlessSinceMs" | "audience"
  >;
  /** How many row changes are kept. */
  readonly backlog?: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Stops all background work. */
  readonly signal: AbortSignal;
};

/** Does no work while there are no requests. */
export class Live {
  readonly #options: LiveOptions;
  readonly #lookout = new AlertEvaluator();
  readonly #recollection: Recollection;
  #feed: Feed | undefined;
  #keeping: AbortController | undefined;

  constructor(options: LiveOptions) {
    const { backend, clock, signal } = options;
    const onFound = () => this.#feed?.wake();
    this.#options = options;
    this.#recollection = new Recollection({ history: backend, clock, onFound, signal });
  }

  async listAttention(asking: Asking): Promise<Alert[]> {
    const { backend, clock } = this.#options;
    let outlook = this.#look(backend.facts());
    const { answered } = this.#recollection;
    if (answered !== undefined) {
      const come = new Wakeup();
      void answered.then(() => come.wake());
      await come.wait(clock, { atMostMs: recallMs, signal: asking.signal });
      outlook = this.#look(backend.facts());
    }
    if (this.#feed === undefined) this.#lookout.clearCaches();
    const reader = readerOf(asking);
    return outlook.alerts.map(attentionRow).filter((row) => isShown(reader, "attention", row));
  }

  async *watch(
    asking: Asking & { readonly query: { readonly after?: string | undefined } },
  ): AsyncIterable<WatchDocument> {
    this.#keeping?.abort();
    this.#feed ??= this.#newFeed();
    const feed = this.#feed;
    try {
      yield* feed.documents(readerOf(asking), { after: asking.query.after, signal: asking.signal });
    } finally {
      if (!feed.hasReaders) this.#dropLater();
    }
  }

  #look(facts: ClusterFacts, options?: { readonly looksAgain: boolean }): AlertEvaluation {
    const { backend, own, clock } = this.#options;
    const { self, state, observations, log, nowMs = clock.now() } = facts;
    const { recall } = this.#recollection;
    const intents = backend.intents.views();
    const circumstances = {
      self,
      state,
      observations,
      log,
      nowMs,
      queuedChanges: intents,
      findPastFailure: recall,
      ...own(),
    };
    return this.#lookout.evaluate(circumstances, options);
  }

  #newFeed(): Feed {
    const { backend, cells, backlog, clock, random, logger } = this.#options;
    const maker = new RowMaker();
    const read: FeedOptions["read"] = (options) => {
      const facts = backend.facts();
      const intents = backend.intents.views().map((view) => ({ id: String(view.number), ...view }));
      return { ...maker.rows(facts, this.#look(facts, options)), intents };
    };
    const tables = new Tables(randomName(random, 8), backlog);
    return new Feed({ tables, read, cells, history: backend, clock, logger });
  }

  #dropLater(): void {
    const { clock } = this.#options;
    this.#keeping?.abort();
    this.#keeping = new AbortController();
    const drop = () => {
      if (this.#feed?.hasReaders) return;
      this.#feed = undefined;
      this.#lookout.clearCaches();
    };
    const signal = AbortSignal.any([this.#keeping.signal, this.#options.signal]);
    // Rejects only on abort.
    clock.sleep(keptMs, { signal }).then(drop, () => undefined);
  }
}
