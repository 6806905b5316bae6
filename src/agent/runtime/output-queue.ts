// Buffers a session's output for its reader, with backpressure.

import type { ConsoleOutput } from "./container-console.ts";

/** The buffer size above which the writer has to wait. */
const maxWaitingBytes = 256 * 1024;

/** A bounded FIFO queue with a single reader. */
export class OutputQueue {
  #waiting: ConsoleOutput[] = [];
  #waitingBytes = 0;
  #hasEnded = false;
  #failure: unknown;
  #change = Promise.withResolvers<void>();

  /** Resolves when the buffer has space again. */
  async push(output: ConsoleOutput): Promise<void> {
    if (this.#hasEnded) return;
    this.#waiting.push(output);
    this.#waitingBytes += output.bytes.byteLength;
    this.#changed();
    while (this.#waitingBytes > maxWaitingBytes && !this.#hasEnded) await this.#change.promise;
  }

  end(): void {
    this.#hasEnded = true;
    this.#changed();
  }

  /** Ends the queue immediately and discards buffered output. */
  fail(reason: unknown): void {
    this.#failure ??= reason;
    this.#waiting = [];
    this.end();
  }

  async *read(): AsyncIterable<ConsoleOutput> {
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure;
      const output = this.#waiting.shift();
      if (output !== undefined) {
        this.#waitingBytes -= output.bytes.byteLength;
        this.#changed();
        yield output;
      } else if (this.#hasEnded) {
        return;
      } else {
        await this.#change.promise;
      }
    }
  }

  #changed(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers<void>();
  }
}
