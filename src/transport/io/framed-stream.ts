// Adapts a libp2p stream to length-prefixed frames with backpressure.

import type { Stream } from "@libp2p/interface";
import { encodeFrame, FrameReader } from "../../lib/frames.ts";
import { type Abortable, type NodeId, toError } from "../../lib/index.ts";
import { fireSlackTimers, timeoutSignal } from "../../lib/io/system.ts";
import { awaitPeer, brokenStreamError, toAbortError } from "../errors.ts";
import { checkSize, closeTimeoutMs, maxFrameBytes, peerFrameFormat } from "../limits.ts";
import type { PeerStream } from "../peer-network.ts";

/** Size of unread frames above which the stream is paused. */
const maxUnreadBytes = 2 ** 20;
/** Size of unsent data above which `send` blocks. */
const maxUnsentBytes = 256 * 2 ** 10;

/** A slow reader pauses the stream, which blocks the peer's `send` and bounds both buffers. */
export class FramedStream implements PeerStream {
  readonly #stream: Stream;
  readonly #peer: NodeId;
  readonly #reader = new FrameReader(peerFrameFormat);
  #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  #failure: Error | undefined;
  /** Whether the peer closed its side cleanly, as opposed to a lost connection. */
  #isClosedByPeer: boolean;
  #isDiscarding = false;
  /**
   * On resume, libp2p emits buffered data before it grants credit again. Pausing in between would
   * leave a stream that looks paused but lets the peer send, until it is reset for overflow.
   */
  #isResuming = false;
  #change = Promise.withResolvers<void>();

  constructor(stream: Stream, peer: NodeId) {
    // Streams are long-lived and may be idle, so their users set their own timeouts.
    stream.inactivityTimeout = 0;
    this.#stream = stream;
    this.#peer = peer;
    this.#isClosedByPeer = stream.status === "open" && stream.remoteWriteStatus === "closed";
    // If it ended while being opened, no event will report that.
    if (stream.status !== "open") this.#failure = brokenStreamError(peer, `it is ${stream.status}`);
    const notify = () => this.#notify();
    stream.addEventListener("message", ({ data }) => {
      this.#receive(data.subarray());
      fireSlackTimers();
    });
    stream.addEventListener("remoteCloseWrite", () => {
      this.#isClosedByPeer = true;
      this.#notify();
    });
    stream.addEventListener("drain", notify);
    stream.addEventListener("idle", notify);
    stream.addEventListener("close", ({ error }) => {
      if (error !== undefined) this.#failure ??= brokenStreamError(peer, error);
      else if (!this.#isClosedByPeer)
        this.#failure ??= brokenStreamError(peer, "the connection was lost");
      this.#notify();
    });
  }

  async send(frame: Uint8Array, { signal }: Abortable): Promise<void> {
    checkSize(frame, { what: "frame", maxBytes: maxFrameBytes });
    if (signal.aborted) throw toAbortError(signal, this.#peer);
    try {
      this.#stream.send(encodeFrame(peerFrameFormat, frame));
    } catch (error) {
      throw this.#failure ?? brokenStreamError(this.#peer, error);
    }
    while (this.#stream.writeBufferLength > maxUnsentBytes && this.#stream.status === "open") {
      await awaitPeer(this.#change.promise, { signal, peer: this.#peer });
    }
    if (this.#failure !== undefined) throw this.#failure;
  }

  async *frames(): AsyncIterable<Uint8Array> {
    try {
      for (;;) {
        const frame = await this.#next();
        if (frame === undefined) return;
        yield frame;
      }
    } finally {
      // The reader has left. Discard further data, so that the peer does not block forever.
      this.#isDiscarding = true;
      this.#dropUnread();
      this.#resumeIfDrained();
    }
  }

  async close({
    signal = timeoutSignal(closeTimeoutMs),
  }: {
    readonly signal?: AbortSignal;
  } = {}): Promise<void> {
    try {
      await this.#stream.close({ signal });
    } catch (error) {
      this.#stream.abort(brokenStreamError(this.#peer, error));
    }
  }

  abort(reason: Error): void {
    this.#failure ??= reason;
    this.#dropUnread();
    this.#stream.abort(reason);
    this.#notify();
  }

  /**
   * Returns the next frame, or undefined at the end. Frames received before a failure come first.
   */
  async #next(): Promise<Uint8Array | undefined> {
    for (;;) {
      const frame = this.#unread.shift();
      if (frame !== undefined) {
        this.#unreadBytes -= frame.byteLength;
        this.#resumeIfDrained();
        return frame;
      }
      if (this.#hasEnded()) return undefined;
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#isClosedByPeer && this.#stream.readBufferLength === 0) {
        throw brokenStreamError(this.#peer, "it ended within a frame");
      }
      await this.#change.promise;
    }
  }

  #hasEnded(): boolean {
    const isAllRead = this.#stream.readBufferLength === 0 && this.#reader.pendingBytes === 0;
    return this.#isClosedByPeer && isAllRead && this.#failure === undefined;
  }

  #receive(chunk: Uint8Array): void {
    if (this.#isDiscarding || this.#failure !== undefined) return;
    try {
      for (const { payload } of this.#reader.push(chunk)) {
        this.#unread.push(payload);
        this.#unreadBytes += payload.byteLength;
      }
    } catch (error) {
      this.abort(toError(error));
      return;
    }
    this.#pauseIfFull();
    this.#notify();
  }

  #pauseIfFull(): void {
    if (this.#isResuming || this.#unreadBytes <= maxUnreadBytes) return;
    if (this.#stream.readStatus === "readable") this.#stream.pause();
  }

  #resumeIfDrained(): void {
    if (this.#unreadBytes > maxUnreadBytes || this.#stream.readStatus !== "paused") return;
    this.#isResuming = true;
    try {
      this.#stream.resume();
    } finally {
      this.#isResuming = false;
    }
    this.#pauseIfFull();
  }

  #dropUnread(): void {
    this.#unread = [];
    this.#unreadBytes = 0;
  }

  #notify(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers<void>();
  }
}
