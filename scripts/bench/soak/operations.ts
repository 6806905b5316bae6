// Records when each of the soak's commands ran, so that a failed request can be related to one.

type Operation = { readonly name: string; readonly startMs: number; readonly endMs: number };

/** Times are in milliseconds since the epoch, as in the nodes' logs. */
export class OperationLog {
  readonly #operations: Operation[] = [];
  readonly #nowMs: () => number;

  constructor(nowMs = Date.now) {
    this.#nowMs = nowMs;
  }

  async record<T>(name: string, run: () => Promise<T>): Promise<T> {
    const startMs = this.#nowMs();
    try {
      return await run();
    } finally {
      this.#operations.push({ name, startMs, endMs: this.#nowMs() });
    }
  }

  /** Names the operations that were under way at some time in this period. */
  namesBetween(fromMs: number, untilMs: number): readonly string[] {
    return this.#operations
      .filter(({ startMs, endMs }) => startMs <= untilMs && fromMs <= endMs)
      .map(({ name }) => name);
  }
}
