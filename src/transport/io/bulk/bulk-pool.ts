// The bulk connections on which this node can open streams to one peer.

import { type Abortable, backoffMs, type Clock, onAbort } from "../../../lib/index.ts";
import type { BulkConnection } from "./bulk-connection.ts";

/** Below the cluster port's limit of concurrent handshakes from one address. */
const maxDials = 16;
const maxIdle = 16;
/** Spans the pause between two parts of a transfer, which then need no handshake. */
const idleTimeoutMs = 10_000;
const redial = { initialMs: 1_000, maxMs: 60_000 };
/** After this many failures in a row, callers no longer wait for a dial, since it may hang. */
const maxAwaitedFailures = 2;

type BulkPoolOptions = {
  /** Establishes a connection, and resolves once it was passed to `add`. */
  readonly connect: () => Promise<void>;
  readonly clock: Clock;
};

/** Hands each caller an idle connection, or the next one that is established or released. */
export class BulkPool {
  readonly #options: BulkPoolOptions;
  readonly #idle: { readonly connection: BulkConnection; readonly timer: AbortController }[] = [];
  readonly #waiters = new Set<(connection?: BulkConnection) => void>();
  #dials = 0;
  #failures = 0;
  #nextDialMs = 0;

  constructor(options: BulkPoolOptions) {
    this.#options = options;
  }

  /** Resolves to undefined if dials fail or `signal` aborts. */
  async take({ signal }: Abortable): Promise<BulkConnection | undefined> {
    if (signal.aborted) return undefined;
    const idle = this.#idle.pop();
    idle?.timer.abort();
    if (idle !== undefined) return idle.connection;
    const { promise, resolve } = Promise.withResolvers<BulkConnection | undefined>();
    const settle = (connection?: BulkConnection) => {
      this.#waiters.delete(settle);
      resolve(connection);
    };
    this.#waiters.add(settle);
    using _cancel = onAbort(signal, () => settle());
    this.#dialForWaiters();
    if (this.#failures >= maxAwaitedFailures) settle();
    return await promise;
  }

  add(connection: BulkConnection): void {
    const [waiter] = this.#waiters;
    if (waiter !== undefined) waiter(connection);
    else if (this.#idle.length >= maxIdle) connection.destroy();
    else this.#keepIdle(connection);
  }

  closeIdle(): void {
    for (const { timer } of this.#idle) timer.abort();
  }

  #keepIdle(connection: BulkConnection): void {
    const entry = { connection, timer: new AbortController() };
    this.#idle.push(entry);
    const expire = () => {
      if (!this.#idle.includes(entry)) return;
      this.#idle.splice(this.#idle.indexOf(entry), 1);
      connection.destroy();
    };
    this.#options.clock.sleep(idleTimeoutMs, { signal: entry.timer.signal }).then(expire, expire);
  }

  #dialForWaiters(): void {
    if (this.#isBackingOff()) for (const settle of this.#waiters) settle();
    while (this.#dials < Math.min(this.#waiters.size, maxDials)) void this.#dial();
  }

  async #dial(): Promise<void> {
    const { connect, clock } = this.#options;
    this.#dials += 1;
    try {
      await connect();
      this.#failures = 0;
      this.#nextDialMs = 0;
    } catch {
      if (!this.#isBackingOff()) {
        this.#nextDialMs = clock.monotonic() + backoffMs(this.#failures, redial);
        this.#failures += 1;
      }
    }
    this.#dials -= 1;
    this.#dialForWaiters();
  }

  #isBackingOff(): boolean {
    return this.#options.clock.monotonic() < this.#nextDialMs;
  }
}
