// Simulated TCP streams with retransmission, backpressure and timeouts.

import type { NodeId } from "../../src/lib/index.ts";
import { awaitPeer, NetworkError, type PeerStream } from "../../src/transport/index.ts";
import type { EventQueue } from "../event-queue.ts";
import type { SimProcess } from "./process.ts";

/** Unread frames above which the sender blocks. */
const maxUnreadFrames = 256;
const resendMinMs = 200;
const resendMaxMs = 5_000;

/** The behaviour of the connection under a stream. */
export type Wire = {
  readonly queue: EventQueue;
  readonly delayMs: () => number;
  readonly onSend: (frame: Uint8Array) => void;
  /** Whether a packet sent now is lost and must be retransmitted. */
  readonly isDropped: (from: NodeId, to: NodeId) => boolean;
  /** Time without progress after which the connection fails. */
  readonly timeoutMs: number;
};

/** A bidirectional stream between two processes. It is reliable and ordered until it breaks. */
export class SimStreamPair {
  readonly opener: SimStream;
  readonly acceptor: SimStream;
  readonly #ends: ReadonlyMap<NodeId, SimStream>;

  constructor(opener: SimProcess, acceptor: SimProcess, wire: Wire) {
    this.opener = new SimStream(opener, acceptor, wire, () => this.acceptor);
    this.acceptor = new SimStream(acceptor, opener, wire, () => this.opener);
    this.#ends = new Map([
      [opener.id, this.opener],
      [acceptor.id, this.acceptor],
    ]);
  }

  isBetween(a: NodeId, b: NodeId): boolean {
    return this.#ends.has(a) && this.#ends.has(b);
  }

  peerOf(node: NodeId): NodeId | undefined {
    for (const id of this.#ends.keys()) if (id !== node && this.#ends.has(node)) return id;
    return undefined;
  }

  /** Notifies one side that the connection is lost. */
  breakAt(node: NodeId): void {
    this.#ends.get(node)?.fail();
  }

  get isFinished(): boolean {
    return this.opener.isFinished && this.acceptor.isFinished;
  }
}

type Sent = { readonly kind: "frame"; readonly frame: Uint8Array } | { readonly kind: "end" };

/** One end of a stream. */
class SimStream implements PeerStream {
  readonly #process: SimProcess;
  readonly #peer: SimProcess;
  readonly #wire: Wire;
  readonly #other: () => SimStream;
  /** Frames waiting for transmission, in order. */
  readonly #unsent: Sent[] = [];
  #stuckSinceMs: number | undefined;
  #resendMs = resendMinMs;
  #isResending = false;
  #lastArrivalMs = 0;
  #unread: Uint8Array[] = [];
  #isClosed = false;
  #hasEnded = false;
  #isDiscarding = false;
  #failure: Error | undefined;
  #change = Promise.withResolvers<void>();

  constructor(process: SimProcess, peer: SimProcess, wire: Wire, other: () => SimStream) {
    this.#process = process;
    this.#peer = peer;
    this.#wire = wire;
    this.#other = other;
  }

  get isFinished(): boolean {
    return this.#failure !== undefined || (this.#isClosed && this.#hasEnded);
  }

  async send(frame: Uint8Array, { signal }: { readonly signal: AbortSignal }): Promise<void> {
    signal.throwIfAborted();
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#isClosed) throw this.#brokenError();
    this.#wire.onSend(frame);
    this.#process.charge("messages");
    this.#transmit({ kind: "frame", frame: frame.slice() });
    const other = this.#other();
    while (this.#unsent.length + other.#unread.length > maxUnreadFrames) {
      if (this.#failure !== undefined) throw this.#failure;
      const changed = Promise.race([this.#change.promise, other.#change.promise]);
      await awaitPeer(changed, { signal, peer: this.#peer.id });
    }
  }

  async *frames(): AsyncIterable<Uint8Array> {
    try {
      for (;;) {
        const frame = this.#unread.shift();
        if (frame !== undefined) {
          this.#notify();
          yield frame;
        } else if (this.#hasEnded) return;
        else if (this.#failure !== undefined) throw this.#failure;
        else await this.#change.promise;
      }
    } finally {
      this.#isDiscarding = true;
      this.#unread = [];
      this.#notify();
    }
  }

  close(): Promise<void> {
    if (!this.#isClosed && this.#failure === undefined) this.#transmit({ kind: "end" });
    this.#isClosed = true;
    return Promise.resolve();
  }

  abort(reason: Error): void {
    if (this.isFinished) return;
    this.#failure = reason;
    this.#unread = [];
    this.#notify();
    if (this.#wire.isDropped(this.#process.id, this.#peer.id)) return;
    this.#wire.queue.after(this.#wire.delayMs(), () => this.#other().fail());
  }

  /** Fails this side of the stream. */
  fail(): void {
    this.#process.dispatch(() => {
      this.#failure ??= this.#brokenError();
      this.#notify();
    });
  }

  #transmit(sent: Sent): void {
    this.#unsent.push(sent);
    if (!this.#isResending) this.#flush();
  }

  #flush(): void {
    const { queue, delayMs, isDropped, timeoutMs } = this.#wire;
    while (this.#failure === undefined && this.#unsent.length > 0) {
      if (isDropped(this.#process.id, this.#peer.id)) {
        this.#stuckSinceMs ??= queue.now;
        if (queue.now - this.#stuckSinceMs > timeoutMs) this.fail();
        else this.#resendLater();
        return;
      }
      this.#stuckSinceMs = undefined;
      this.#resendMs = resendMinMs;
      const sent = this.#unsent.shift();
      this.#lastArrivalMs = Math.max(this.#lastArrivalMs, queue.now + delayMs());
      const other = this.#other();
      queue.after(this.#lastArrivalMs - queue.now, () => {
        this.#peer.dispatch(() => sent !== undefined && other.#receive(sent));
      });
      this.#notify();
    }
  }

  #resendLater(): void {
    this.#isResending = true;
    this.#wire.queue.after(this.#resendMs, () => {
      this.#isResending = false;
      this.#flush();
    });
    this.#resendMs = Math.min(2 * this.#resendMs, resendMaxMs);
  }

  #receive(sent: Sent): void {
    this.#process.charge("messages");
    if (this.#failure !== undefined) return;
    if (sent.kind === "end") this.#hasEnded = true;
    else if (!this.#isDiscarding) this.#unread.push(sent.frame);
    this.#notify();
  }

  #notify(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers<void>();
  }

  #brokenError(): NetworkError {
    return new NetworkError("unreachable", `The stream with node ${this.#peer.id} broke.`);
  }
}
