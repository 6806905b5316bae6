// Accumulates the proxy's request counters into totals and per-step rates.

import { type Abortable, type Clock, deadline, raceAbort } from "../../../lib/index.ts";
import {
  type SeriesEntry,
  type SeriesKey,
  sumTraffic,
  type TrafficRow,
} from "../../../lib/stats/index.ts";
import type { ProxyClient } from "../../../proxy/io/control/proxy-client.ts";

/** A slower proxy does not delay the sample. Its late counts go into the next one. */
const proxyTimeoutMs = 1_000;

type Rows = Map<string, SeriesEntry<TrafficRow>>;

type AccumulatorOptions = {
  readonly proxy: Pick<ProxyClient, "takeTraffic">;
  /** Whether the route still leads to that service. */
  readonly exists: (route: SeriesKey) => boolean;
  readonly clock: Pick<Clock, "sleep">;
};

/** The only reader of the proxy's counters, which reset on each read. */
export class TrafficAccumulator {
  readonly #options: AccumulatorOptions;
  readonly #totals: Rows = new Map();
  readonly #step: Rows = new Map();
  /** The time span that `#step` covers. */
  #spanMs = 0;
  #taking: Promise<void> | undefined;

  constructor(options: AccumulatorOptions) {
    this.#options = options;
  }

  /** Returns the counts since the daemon started, for routes that have had requests. */
  async totals(options: Abortable): Promise<readonly SeriesEntry<TrafficRow>[]> {
    await this.#take(options);
    return [...this.#totals.values()];
  }

  /** Returns the rates since the previous call, or undefined if the proxy has not reported. */
  async endStep(options: Abortable): Promise<readonly SeriesEntry<TrafficRow>[] | undefined> {
    await this.#take(options);
    const seconds = this.#spanMs / 1_000;
    const rates = [...this.#step.values()].map((entry) => ({
      ...entry,
      row: Float32Array.from(entry.row, (count) => count / seconds),
    }));
    for (const [key, route] of this.#totals) {
      if (!this.#step.has(key) && !this.#options.exists(route)) this.#totals.delete(key);
    }
    this.#step.clear();
    this.#spanMs = 0;
    return seconds > 0 ? rates : undefined;
  }

  async #take({ signal }: Abortable): Promise<void> {
    // Never aborted, because the proxy resets the counts that it returns.
    this.#taking ??= this.#options.proxy
      .takeTraffic({ signal: new AbortController().signal })
      .then(({ spanMs, routes }) => {
        this.#spanMs += spanMs;
        for (const route of routes) for (const rows of [this.#step, this.#totals]) add(rows, route);
      })
      .catch(() => undefined)
      .finally(() => {
        this.#taking = undefined;
      });
    using limit = deadline(this.#options.clock, { timeoutMs: proxyTimeoutMs, signal });
    await raceAbort(this.#taking, limit.signal).catch(() => undefined);
  }
}

function add(rows: Rows, { service, name, row }: SeriesEntry<TrafficRow>): void {
  const key = `${service} ${name}`;
  rows.set(key, { service, name, row: sumTraffic([rows.get(key)?.row ?? [], row]) });
}
