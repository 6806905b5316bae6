// Buffers a session's output for its reader, with backpressure.

import type { SessionOutput } from "./container-session.ts";

/** The buffer size above which the writer has to wait. */
const maxBufferedBytes = 256 * 1024;

/** A bounded FIFO queue with a single reader. */
export class OutputQueue {
  #buffer: SessionOutput[] = [];
  #bufferedBytes = 0;
  #hasEnded = false;
  #failure: unknown;
  #change = Promise.withResolvers<void>();

  /** Resolves when the buffer has space again. */
  async push(output: SessionOutput): Promise<void> {
    if (this.#hasEnded) return;
    this.#buffer.push(output);
    this.#bufferedBytes += output.bytes.byteLength;
    this.#notify();
    while (this.#bufferedBytes > maxBufferedBytes && !this.#hasEnded) await this.#change.promise;
  }

  end(): void {
    this.#hasEnded = true;
    this.#notify();
  }

  /** Ends the queue immediately and discards buffered output. */
  fail(reason: unknown): void {
    this.#failure ??= reason;
    this.#buffer = [];
    this.end();
  }

  async *read(): AsyncIterable<SessionOutput> {
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure;
      const output = this.#buffer.shift();
      if (output !== undefined) {
        this.#bufferedBytes -= output.bytes.byteLength;
        this.#notify();
        yield output;
      } else if (this.#hasEnded) {
        return;
      } else {
        await this.#change.promise;
      }
    }
  }

  #notify(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers<void>();
  }
}
