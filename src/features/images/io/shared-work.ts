import { type Abortable, raceAbort } from "../../../lib/index.ts";

type Running<Result> = {
  readonly result: Promise<Result>;
  readonly unwanted: AbortController;
  waiting: number;
  timer?: NodeJS.Timeout;
};

/** Another machine waits by asking again and again, and its line may be cut for a while. */
const lingerMs = 30_000;

/** Does each thing once however many wait for it, and gives it up some time after the last of them. */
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
