// Deduplicates concurrent calls for the same slow operation.

import { type Abortable, raceAbort } from "../../../lib/index.ts";

type Flight<Result> = {
  readonly result: Promise<Result>;
  readonly abort: AbortController;
  waiters: number;
  timer?: NodeJS.Timeout;
};

/** A remote caller waits by long polling, and may be disconnected for a while. */
const lingerMs = 30_000;

/**
 * Runs one operation per key for all waiters, and aborts it a grace period after the last one
 * leaves.
 */
export class SingleFlight<Result> {
  readonly #running = new Map<string, Flight<Result>>();
  readonly #shutdown: AbortSignal;

  constructor(shutdown: AbortSignal) {
    this.#shutdown = shutdown;
  }

  async join(
    key: string,
    work: (options: Abortable) => Promise<Result>,
    { signal }: Abortable,
  ): Promise<Result> {
    signal.throwIfAborted();
    const running = this.#running.getOrInsertComputed(key, () => {
      const abort = new AbortController();
      const result = work({ signal: AbortSignal.any([abort.signal, this.#shutdown]) });
      return { result: result.finally(() => this.#running.delete(key)), abort, waiters: 0 };
    });
    clearTimeout(running.timer);
    running.waiters += 1;
    try {
      return await raceAbort(running.result, signal);
    } finally {
      running.waiters -= 1;
      if (running.waiters === 0 && signal.aborted) {
        running.timer = setTimeout(() => running.abort.abort(), lingerMs).unref();
      }
    }
  }
}
