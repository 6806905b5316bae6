// Deduplicates concurrent calls for the same slow operation.

import { type Abortable, raceAbort } from "../../../lib/index.ts";

type Running<Result> = {
  readonly result: Promise<Result>;
  readonly unwanted: AbortController;
  waiting: number;
  timer?: NodeJS.Timeout;
};

/** A remote caller waits by long polling, and may be disconnected for a while. */
const lingerMs = 30_000;

/**
 * Runs one operation per key for all waiters, and aborts it a grace period after the last one
 * leaves.
 */
export class SharedWork<Result> {
  readonly #running = new Map<string, Running<Result>>();
  readonly #ending: AbortSignal;

  constructor(ending: AbortSignal) {
    this.#ending = ending;
  }

  async join(
    key: string,
    work: (wanted: Abortable) => Promise<Result>,
    { signal }: Abortable,
  ): Promise<Result> {
    signal.throwIfAborted();
    const running = this.#running.getOrInsertComputed(key, () => {
      const unwanted = new AbortController();
      const result = work({ signal: AbortSignal.any([unwanted.signal, this.#ending]) });
      return { result: result.finally(() => this.#running.delete(key)), unwanted, waiting: 0 };
    });
    clearTimeout(running.timer);
    running.waiting += 1;
    try {
      return await raceAbort(running.result, signal);
    } finally {
      running.waiting -= 1;
      if (running.waiting === 0 && signal.aborted) {
        running.timer = setTimeout(() => running.unwanted.abort(), lingerMs).unref();
      }
    }
  }
}
