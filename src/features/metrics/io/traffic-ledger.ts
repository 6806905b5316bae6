import { type Abortable, type Clock, deadline, raceAbort } from "../../../lib/index.ts";
import { type Entry, type Subject, sumOfTraffic, type Traffic } from "../../../lib/stats/index.ts";
import type { ProxyClient } from "../../../proxy/io/control/proxy-client.ts";

/** A proxy that is silent for longer holds up no sample. What it tells later goes into the next. */
const patienceMs = 1_000;

type Rows = Map<string, Entry<Traffic>>;

type LedgerOptions = {
  readonly proxy: Pick<ProxyClient, "takeTraffic">;
  /** Whether the route still leads to that service. */
  readonly exists: (route: Subject) => boolean;
  readonly clock: Pick<Clock, "sleep">;
};

/** The one who takes the proxy's counts: for the step that is under way, and for all time. */
export class TrafficLedger {
  readonly #options: LedgerOptions;
  readonly #totals: Rows = new Map();
  readonly #step: Rows = new Map();
  /** For how long the proxy has counted what `#step` holds. */
  #spanMs = 0;
  #taking: Promise<void> | undefined;

  constructor(options: LedgerOptions) {
    this.#options = options;
  }

  /** Up to this moment, since this daemon started; of the routes that have had requests. */
  async totals(options: Abortable): Promise<readonly Entry<Traffic>[]> {
    await this.#take(options);
    return [...this.#totals.values()];
  }

  /** The rates since the call before; undefined where the proxy has not told. */
  async endStep(options: Abortable): Promise<readonly Entry<Traffic>[] | undefined> {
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
    // Never given up: the proxy forgets what it has told.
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
    using limit = deadline(this.#options.clock, { timeoutMs: patienceMs, signal });
    await raceAbort(this.#taking, limit.signal).catch(() => undefined);
  }
}

function add(rows: Rows, { service, name, row }: Entry<Traffic>): void {
  const key = `${service} ${name}`;
  rows.set(key, { service, name, row: sumOfTraffic([rows.get(key)?.row ?? [], row]) });
}
