// One end of an exec session: typed frames and heartbeats on top of a byte stream.

import type { Abortable, Clock } from "../../../lib/index.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { ApiError } from "../problem.ts";
import { decodeExecFrame } from "./decode-frame.ts";
import { type ExecFrame, encodeExecFrame } from "./frames.ts";

/** Transports encoded exec frames, over a client's connection or a stream between nodes. */
export interface ExecStream {
  /** Resolves when the stream can accept more data. */
  send(frame: Uint8Array, options: Abortable): Promise<void>;
  /** Iterate only once. Ends when the peer closes, and throws if the stream breaks. */
  frames(): AsyncIterable<Uint8Array>;
  /** Half-closes the stream. Resolves when pending frames are flushed, or on abort. */
  close(options: Abortable): Promise<void>;
  abort(reason: Error): void;
}

/** Sends and receives decoded exec frames. */
export interface ExecChannel {
  send(frame: ExecFrame, options: Abortable): Promise<void>;
  /** Returns the next frame, or undefined at the end. Throws on an abort or an invalid frame. */
  next(): Promise<ExecFrame | undefined>;
  close(): Promise<void>;
  abort(reason: Error): void;
}

export type ExecTiming = {
  readonly heartbeatIntervalMs: number;
  /** The peer is considered dead after sending nothing for this long. */
  readonly heartbeatTimeoutMs: number;
};

export const defaultExecTiming: ExecTiming = {
  heartbeatIntervalMs: 15_000,
  heartbeatTimeoutMs: 60_000,
};

/**
 * An `ExecChannel` over an `ExecStream`. Both sides send heartbeats, so the sessions of a host that
 * loses power end without any other cleanup.
 */
export class ExecLink implements ExecChannel {
  readonly #stream: ExecStream;
  readonly #clock: Clock;
  readonly #timing: ExecTiming;
  readonly #frames: AsyncIterator<Uint8Array>;
  readonly #heartbeats = new AbortController();
  #failure: Error | undefined;
  #isReading = false;
  #isClosing = false;
  #lastReceivedAtMs: number;

  constructor(stream: ExecStream, clock: Clock, timing: ExecTiming = defaultExecTiming) {
    this.#stream = stream;
    this.#clock = clock;
    this.#timing = timing;
    this.#frames = stream.frames()[Symbol.asyncIterator]();
    this.#lastReceivedAtMs = clock.monotonic();
    void this.#runHeartbeats();
  }

  async send(frame: ExecFrame, { signal }: Abortable): Promise<void> {
    await this.#stream.send(encodeExecFrame(frame), { signal });
  }

  async next(): Promise<ExecFrame | undefined> {
    // Time spent not reading does not count towards the heartbeat timeout.
    this.#lastReceivedAtMs = this.#clock.monotonic();
    this.#isReading = true;
    try {
      for (;;) {
        const result = await this.#frames.next();
        if (result.done === true) return undefined;
        this.#lastReceivedAtMs = this.#clock.monotonic();
        const frame = decodeExecFrame(result.value);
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
    this.#lastReceivedAtMs = this.#clock.monotonic();
    const drained = this.#drain().catch(() => undefined);
    await this.#stream.close({ signal: this.#heartbeats.signal });
    await drained;
    this.#heartbeats.abort();
  }

  async #drain(): Promise<void> {
    while ((await this.#frames.next()).done !== true)
      this.#lastReceivedAtMs = this.#clock.monotonic();
  }

  abort(reason: Error): void {
    this.#failure ??= reason;
    this.#heartbeats.abort();
    this.#stream.abort(reason);
  }

  async #runHeartbeats(): Promise<void> {
    const { signal } = this.#heartbeats;
    const { heartbeatIntervalMs, heartbeatTimeoutMs } = this.#timing;
    let isSending = false;
    while (!signal.aborted) {
      await this.#clock.sleep(heartbeatIntervalMs, { signal }).catch(() => undefined);
      if (signal.aborted) return;
      const silentForMs = this.#clock.monotonic() - this.#lastReceivedAtMs;
      if ((this.#isReading || this.#isClosing) && silentForMs > heartbeatTimeoutMs) {
        const message = `The exec session timed out: no heartbeat from the other side for ${formatSeconds(heartbeatTimeoutMs)}. Check the network, then reconnect.`;
        this.abort(new ApiError("timed_out", message));
        return;
      }
      // Keep at most one heartbeat in flight: another would only queue behind it.
      if (isSending || this.#isClosing) continue;
      isSending = true;
      void this.send({ kind: "alive" }, { signal })
        .catch((error: unknown) => {
          if (!this.#isClosing) this.abort(asError(error));
        })
        .finally(() => {
          isSending = false;
        });
    }
  }
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
