// One end of an exec session: typed frames and heartbeats on top of a byte stream.

import type { Abortable, Clock } from "../../../lib/index.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { ApiError } from "../problem.ts";
import { decodeConsoleFrame } from "./frame.ts";
import { type ConsoleFrame, encodeConsoleFrame } from "./octets.ts";

/** Transports encoded exec frames, over a client's connection or a stream between nodes. */
export interface ConsoleStream {
  /** Resolves when the stream can accept more data. */
  send(frame: Uint8Array, options: Abortable): Promise<void>;
  /** Iterate only once. Ends when the peer closes, and throws if the stream breaks. */
  frames(): AsyncIterable<Uint8Array>;
  /** Half-closes the stream. Resolves when pending frames are flushed, or on abort. */
  close(options: Abortable): Promise<void>;
  abort(reason: Error): void;
}

/** Sends and receives decoded exec frames. */
export interface ConsolePort {
  send(frame: ConsoleFrame, options: Abortable): Promise<void>;
  /** Returns the next frame, or undefined at the end. Throws on an abort or an invalid frame. */
  next(): Promise<ConsoleFrame | undefined>;
  close(): Promise<void>;
  abort(reason: Error): void;
}

export type ConsoleTiming = {
  readonly aliveEveryMs: number;
  /** The peer is considered dead after sending nothing for this long. */
  readonly silentMs: number;
};

export const consoleTiming: ConsoleTiming = { aliveEveryMs: 15_000, silentMs: 60_000 };

/**
 * An `ExecChannel` over an `ExecStream`. Both sides send heartbeats, so the sessions of a host that
 * loses power end without any other cleanup.
 */
export class ConsoleLink implements ConsolePort {
  readonly #stream: ConsoleStream;
  readonly #clock: Clock;
  readonly #timing: ConsoleTiming;
  readonly #frames: AsyncIterator<Uint8Array>;
  readonly #watching = new AbortController();
  #failure: Error | undefined;
  #isReading = false;
  #isClosing = false;
  #heardAtMs: number;

  constructor(stream: ConsoleStream, clock: Clock, timing: ConsoleTiming = consoleTiming) {
    this.#stream = stream;
    this.#clock = clock;
    this.#timing = timing;
    this.#frames = stream.frames()[Symbol.asyncIterator]();
    this.#heardAtMs = clock.monotonic();
    void this.#watch();
  }

  async send(frame: ConsoleFrame, { signal }: Abortable): Promise<void> {
    await this.#stream.send(encodeConsoleFrame(frame), { signal });
  }

  async next(): Promise<ConsoleFrame | undefined> {
    // Time spent not reading does not count towards the heartbeat timeout.
    this.#heardAtMs = this.#clock.monotonic();
    this.#isReading = true;
    try {
      for (;;) {
        const result = await this.#frames.next();
        if (result.done === true) return undefined;
        this.#heardAtMs = this.#clock.monotonic();
        const frame = decodeConsoleFrame(result.value);
        if (frame.kind !== "alive") return frame;
      }
    } catch (error) {
      throw this.#failure ?? error;
    } finally {
      this.#isReading = false;
    }
  }

  /**
   * Closes this side, then discards incoming frames until the peer closes too. A slow peer may take
   * any time to read what is in flight, as long as it sends heartbeats.
   */
  async close(): Promise<void> {
    this.#isClosing = true;
    this.#heardAtMs = this.#clock.monotonic();
    const dropped = this.#drop().catch(() => undefined);
    await this.#stream.close({ signal: this.#watching.signal });
    await dropped;
    this.#watching.abort();
  }

  async #drop(): Promise<void> {
    while ((await this.#frames.next()).done !== true) this.#heardAtMs = this.#clock.monotonic();
  }

  abort(reason: Error): void {
    this.#failure ??= reason;
    this.#watching.abort();
    this.#stream.abort(reason);
  }

  async #watch(): Promise<void> {
    const { signal } = this.#watching;
    const { aliveEveryMs, silentMs } = this.#timing;
    let isSaying = false;
    while (!signal.aborted) {
      await this.#clock.sleep(aliveEveryMs, { signal }).catch(() => undefined);
      if (signal.aborted) return;
      const silentForMs = this.#clock.monotonic() - this.#heardAtMs;
      if ((this.#isReading || this.#isClosing) && silentForMs > silentMs) {
        const message = `The exec session timed out: no heartbeat from the other side for ${formatSeconds(silentMs)}.`;
        this.abort(new ApiError("timed_out", message));
        return;
      }
      // Keep at most one heartbeat in flight: another would only queue behind it.
      if (isSaying || this.#isClosing) continue;
      isSaying = true;
      void this.send({ kind: "alive" }, { signal })
        .catch((error: unknown) => {
          if (!this.#isClosing) this.abort(asError(error));
        })
        .finally(() => {
          isSaying = false;
        });
    }
  }
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
