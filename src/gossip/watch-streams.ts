// Long-lived streams that carry pings to and from watched members.

import { messageOf, type NodeId } from "../lib/index.ts";
import {
  NetworkError,
  orInterrupted,
  type PeerNetwork,
  type PeerStream,
} from "../transport/index.ts";

const watchProtocol = "/skein/watch/1";
/** Generous limit: a ping or ack is a few tens of bytes. */
const maxPingBytes = 1_024;
/** Unacknowledged pings after which a stream is replaced. */
const maxUnanswered = 5;

export type WatchStreamsOptions = {
  readonly network: PeerNetwork;
  /** Returns the ack for a ping. Throws if the ping is malformed. */
  readonly answer: (from: NodeId, ping: Uint8Array) => Uint8Array;
  /** Throws if the ack is malformed. */
  readonly onAnswer: (from: NodeId, answer: Uint8Array) => void;
  /** Called when a stream to a watched member breaks with no ping in flight. */
  readonly onBroken: (node: NodeId) => void;
  readonly signal: AbortSignal;
};

/**
 * Sends pings as small frames on one long-lived stream per watched member. A stream per ping would
 * cost several times as much and would not reveal when the member's process exits.
 */
export class WatchStreams {
  readonly #options: WatchStreamsOptions;
  readonly #asking = new Map<NodeId, AskingStream>();
  /** One stream per member that watches this node. */
  readonly #answering = new Map<NodeId, PeerStream>();

  constructor(options: WatchStreamsOptions) {
    this.#options = options;
    const { network, signal } = options;
    network.handleStream(watchProtocol, (from, stream) => this.#serve(from, stream));
    const close = (): void => {
      const over = new NetworkError("unreachable", "The failure detector has stopped.");
      for (const stream of this.#asking.values()) stream.end(over);
      for (const stream of this.#answering.values()) stream.abort(over);
    };
    signal.addEventListener("abort", close, { once: true });
  }

  /** Resolves on the next ack. @throws on timeout, or if the member is unreachable. */
  async ask(node: NodeId, ping: Uint8Array, signal: AbortSignal): Promise<void> {
    const open = this.#asking.get(node);
    if (open !== undefined && open.unanswered >= maxUnanswered) this.release(node);
    else if (open !== undefined && (await open.ask(ping, signal))) return;
    // Only the connection may have failed. A new stream shows whether the member is unreachable.
    const isAnswered = await (await this.#open(node, signal)).ask(ping, signal);
    if (!isAnswered)
      throw new NetworkError("timed_out", `The new ping stream to node ${node} also broke.`);
  }

  /** Whether a stream is open, so that the member's exit would be noticed immediately. */
  isOpenTo(node: NodeId): boolean {
    return this.#asking.has(node);
  }

  /** Closes the stream to a member. */
  release(node: NodeId): void {
    const stream = this.#asking.get(node);
    this.#asking.delete(node);
    stream?.end(new NetworkError("unreachable", "The ping stream is no longer needed."));
  }

  async #open(node: NodeId, signal: AbortSignal): Promise<AskingStream> {
    const { network, onAnswer, onBroken, signal: stopping } = this.#options;
    const stream = await network.openStream(node, watchProtocol, { signal });
    const asking: AskingStream = new AskingStream(stream, {
      peer: node,
      onAnswer: (answer) => onAnswer(node, answer),
      onBroken: (wasAsked) => {
        if (this.#asking.get(node) !== asking) return;
        this.#asking.delete(node);
        if (!wasAsked) onBroken(node);
      },
    });
    this.release(node);
    this.#asking.set(node, asking);
    if (stopping.aborted) this.release(node);
    return asking;
  }

  async #serve(from: NodeId, stream: PeerStream): Promise<void> {
    const { answer, signal } = this.#options;
    // A member opens a new stream only after losing the previous one.
    const before = this.#answering.get(from);
    this.#answering.set(from, stream);
    before?.abort(new NetworkError("unreachable", "The ping stream was replaced by a newer one."));
    try {
      for await (const ping of stream.frames()) {
        await stream.send(answer(from, withinLimit(ping)), { signal });
      }
      await stream.close();
    } finally {
      if (this.#answering.get(from) === stream) this.#answering.delete(from);
    }
  }
}

type AskingOptions = {
  readonly peer: NodeId;
  readonly onAnswer: (answer: Uint8Array) => void;
  /** Not called if this side closed the stream. */
  readonly onBroken: (wasAsked: boolean) => void;
};

/** The pinging side of a watch stream. */
class AskingStream {
  unanswered = 0;
  readonly #stream: PeerStream;
  readonly #options: AskingOptions;
  /** Resolves to true on an ack, or false when the stream ends. */
  #waiting: PromiseWithResolvers<boolean> | undefined;
  #hasEnded = false;

  constructor(stream: PeerStream, options: AskingOptions) {
    this.#stream = stream;
    this.#options = options;
    void this.#read();
  }

  /** Resolves to true on an ack, or false if the stream broke. */
  async ask(ping: Uint8Array, signal: AbortSignal): Promise<boolean> {
    if (this.#hasEnded) return false;
    this.#waiting ??= Promise.withResolvers();
    const { promise } = this.#waiting;
    this.unanswered += 1;
    // A send error can be ignored, because a broken stream also ends the wait.
    this.#stream.send(ping, { signal }).catch(() => undefined);
    return await orInterrupted(promise, { signal, peer: this.#options.peer });
  }

  end(reason: Error): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#settle(false);
    this.#stream.abort(reason);
  }

  #settle(isAnswered: boolean): void {
    this.#waiting?.resolve(isAnswered);
    this.#waiting = undefined;
  }

  async #read(): Promise<void> {
    const { peer, onAnswer, onBroken } = this.#options;
    let broken = new Error(`Node ${peer} closed its stream.`);
    try {
      for await (const answer of this.#stream.frames()) {
        onAnswer(withinLimit(answer));
        this.unanswered = 0;
        this.#settle(true);
      }
    } catch (error) {
      broken = error instanceof Error ? error : new Error(messageOf(error));
    }
    if (this.#hasEnded) return;
    const wasAsked = this.#waiting !== undefined;
    this.end(broken);
    onBroken(wasAsked);
  }
}

/** @throws NetworkError `too_large` */
function withinLimit(frame: Uint8Array): Uint8Array {
  if (frame.byteLength <= maxPingBytes) return frame;
  throw new NetworkError("too_large", `Ping of ${frame.byteLength} bytes exceeds the size limit.`);
}
