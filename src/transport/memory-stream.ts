// In-memory peer streams with backpressure, used by the in-memory network.

import type { Abortable, NodeId } from "../lib/index.ts";
import { awaitPeer, NetworkError, toAbortError } from "./errors.ts";
import { checkSize, maxFrameBytes } from "./limits.ts";
import type { PeerStream } from "./peer-network.ts";

/** Buffer size per direction, above which the writer blocks. A single larger frame still fits. */
const pipeBytes = 256 * 2 ** 10;

/** One direction of a stream: bounded and ordered, with each frame delayed by `transit`. */
class MemoryPipe {
  readonly #transit: () => Promise<void>;
  #arrived: Uint8Array[] = [];
  #bufferedBytes = 0;
  #last: Promise<void> = Promise.resolve();
  #isEnding = false;
  #hasEnded = false;
  #isDiscarding = false;
  #failure: Error | undefined;
  #change = Promise.withResolvers<void>();

  constructor(transit: () => Promise<void>) {
    this.#transit = transit;
  }

  async write(frame: Uint8Array): Promise<void> {
    this.#throwFailure();
    if (this.#isEnding) throw new NetworkError("unreachable", "The stream is closed for sending.");
    // The sender may reuse its buffer.
    const copy = frame.slice();
    this.#bufferedBytes += copy.byteLength;
    this.#deliver(() => {
      if (this.#isDiscarding) this.#bufferedBytes -= copy.byteLength;
      else this.#arrived.push(copy);
    });
    while (this.#bufferedBytes > pipeBytes && this.#failure === undefined)
      await this.#change.promise;
    this.#throwFailure();
  }

  end(): void {
    if (this.#isEnding) return;
    this.#isEnding = true;
    this.#deliver(() => {
      this.#hasEnded = true;
    });
  }

  /** Drops the frames in transit. Those that have arrived can still be read. */
  fail(failure: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = failure;
    this.#notify();
  }

  /** Returns the next frame, or undefined at the end. */
  async read(): Promise<Uint8Array | undefined> {
    for (;;) {
      const frame = this.#arrived.shift();
      if (frame !== undefined) {
        this.#bufferedBytes -= frame.byteLength;
        this.#notify();
        return frame;
      }
      if (this.#hasEnded) return undefined;
      this.#throwFailure();
      await this.#change.promise;
    }
  }

  /** Drops all frames after the reader has left, so that the writer does not block forever. */
  discard(): void {
    this.#isDiscarding = true;
    for (const frame of this.#arrived.splice(0)) this.#bufferedBytes -= frame.byteLength;
    this.#notify();
  }

  #deliver(arrive: () => void): void {
    const transit = this.#transit();
    this.#last = Promise.all([this.#last, transit]).then(() => {
      if (this.#failure !== undefined) return;
      arrive();
      this.#notify();
    });
  }

  #notify(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers<void>();
  }

  #throwFailure(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }
}

/** One end of a stream between two nodes in memory. */
class MemoryStream implements PeerStream {
  readonly #peer: NodeId;
  readonly #incoming: MemoryPipe;
  readonly #outgoing: MemoryPipe;

  constructor(peer: NodeId, incoming: MemoryPipe, outgoing: MemoryPipe) {
    this.#peer = peer;
    this.#incoming = incoming;
    this.#outgoing = outgoing;
  }

  async send(frame: Uint8Array, { signal }: Abortable): Promise<void> {
    checkSize(frame, { what: "frame", maxBytes: maxFrameBytes });
    if (signal.aborted) throw toAbortError(signal, this.#peer);
    await awaitPeer(this.#outgoing.write(frame), { signal, peer: this.#peer });
  }

  async *frames(): AsyncIterable<Uint8Array> {
    try {
      for (;;) {
        const frame = await this.#incoming.read();
        if (frame === undefined) return;
        yield frame;
      }
    } finally {
      this.#incoming.discard();
    }
  }

  close(): Promise<void> {
    this.#outgoing.end();
    return Promise.resolve();
  }

  abort(reason: Error): void {
    this.#incoming.fail(reason);
    this.#incoming.discard();
    this.#outgoing.fail(
      new NetworkError("unreachable", `The stream with node ${this.#peer} was reset.`),
    );
  }
}

export type MemoryStreamPair = {
  readonly opener: PeerStream;
  readonly acceptor: PeerStream;
  /** Breaks both ends, as a lost connection does. */
  readonly fail: (failure: Error) => void;
};

export function memoryStreamPair(
  opener: NodeId,
  acceptor: NodeId,
  transit: (from: NodeId, to: NodeId) => Promise<void>,
): MemoryStreamPair {
  const forward = new MemoryPipe(() => transit(opener, acceptor));
  const backward = new MemoryPipe(() => transit(acceptor, opener));
  return {
    opener: new MemoryStream(acceptor, backward, forward),
    acceptor: new MemoryStream(opener, forward, backward),
    fail: (failure) => {
      forward.fail(failure);
      backward.fail(failure);
    },
  };
}
