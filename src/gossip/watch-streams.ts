// Long-lived streams that carry pings to and from watched members.

import { type NodeId, toError } from "../lib/index.ts";
import { awaitPeer, NetworkError, type PeerNetwork, type PeerStream } from "../transport/index.ts";

const watchProtocol = "/skein/watch/1";
/** Generous limit: a ping or ack is a few tens of bytes. */
const maxPingBytes = 1_024;
/** Unacknowledged pings after which a stream is replaced. */
const maxUnacked = 5;

export type WatchStreamsOptions = {
  readonly network: PeerNetwork;
  /** Returns the ack for a ping. Throws if the ping is malformed. */
  readonly handlePing: (from: NodeId, ping: Uint8Array) => Uint8Array;
  /** Throws if the ack is malformed. */
  readonly onAck: (from: NodeId, response: Uint8Array) => void;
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
  readonly #outbound = new Map<NodeId, PingStream>();
  /** One stream per member that watches this node. */
  readonly #inbound = new Map<NodeId, PeerStream>();

  constructor(options: WatchStreamsOptions) {
    this.#options = options;
    const { network, signal } = options;
    network.handleStream(watchProtocol, (from, stream) => this.#serve(from, stream));
    const close = (): void => {
      const stopped = new NetworkError("unreachable", "The failure detector has stopped.");
      for (const stream of this.#outbound.values()) stream.end(stopped);
      for (const stream of this.#inbound.values()) stream.abort(stopped);
    };
    signal.addEventListener("abort", close, { once: true });
  }

  /** Resolves on the next ack. @throws on timeout, or if the member is unreachable. */
  async ping(node: NodeId, ping: Uint8Array, signal: AbortSignal): Promise<void> {
    const open = this.#outbound.get(node);
    if (open !== undefined && open.unacked >= maxUnacked) this.release(node);
    else if (open !== undefined && (await open.ping(ping, signal))) return;
    // Only the connection may have failed. A new stream shows whether the member is unreachable.
    const isAcked = await (await this.#open(node, signal)).ping(ping, signal);
    if (!isAcked)
      throw new NetworkError(
        "timed_out",
        `The new ping stream to node ${node} also broke. The next probe opens another.`,
      );
  }

  /** Whether a stream is open, so that the member's exit would be noticed immediately. */
  hasOpenStream(node: NodeId): boolean {
    return this.#outbound.has(node);
  }

  /** Closes the stream to a member. */
  release(node: NodeId): void {
    const stream = this.#outbound.get(node);
    this.#outbound.delete(node);
    stream?.end(new NetworkError("unreachable", "The ping stream is no longer needed."));
  }

  async #open(node: NodeId, signal: AbortSignal): Promise<PingStream> {
    const { network, onAck, onBroken, signal: stopping } = this.#options;
    const stream = await network.openStream(node, watchProtocol, { signal });
    const outbound: PingStream = new PingStream(stream, {
      peer: node,
      onAck: (response) => onAck(node, response),
      onBroken: (hadPendingPing) => {
        if (this.#outbound.get(node) !== outbound) return;
        this.#outbound.delete(node);
        if (!hadPendingPing) onBroken(node);
      },
    });
    this.release(node);
    this.#outbound.set(node, outbound);
    if (stopping.aborted) this.release(node);
    return outbound;
  }

  async #serve(from: NodeId, stream: PeerStream): Promise<void> {
    const { handlePing, signal } = this.#options;
    // A member opens a new stream only after losing the previous one.
    const previous = this.#inbound.get(from);
    this.#inbound.set(from, stream);
    previous?.abort(
      new NetworkError("unreachable", "The ping stream was replaced by a newer one."),
    );
    try {
      for await (const ping of stream.frames()) {
        await stream.send(handlePing(from, checkFrameSize(ping)), { signal });
      }
      await stream.close();
    } finally {
      if (this.#inbound.get(from) === stream) this.#inbound.delete(from);
    }
  }
}

type PingStreamOptions = {
  readonly peer: NodeId;
  readonly onAck: (response: Uint8Array) => void;
  /** Not called if this side closed the stream. */
  readonly onBroken: (hadPendingPing: boolean) => void;
};

/** The pinging side of a watch stream. */
class PingStream {
  unacked = 0;
  readonly #stream: PeerStream;
  readonly #options: PingStreamOptions;
  /** Resolves to true on an ack, or false when the stream ends. */
  #waiting: PromiseWithResolvers<boolean> | undefined;
  #hasEnded = false;

  constructor(stream: PeerStream, options: PingStreamOptions) {
    this.#stream = stream;
    this.#options = options;
    void this.#read();
  }

  /** Resolves to true on an ack, or false if the stream broke. */
  async ping(ping: Uint8Array, signal: AbortSignal): Promise<boolean> {
    if (this.#hasEnded) return false;
    this.#waiting ??= Promise.withResolvers();
    const { promise } = this.#waiting;
    this.unacked += 1;
    // A send error can be ignored, because a broken stream also ends the wait.
    this.#stream.send(ping, { signal }).catch(() => undefined);
    return await awaitPeer(promise, { signal, peer: this.#options.peer });
  }

  end(reason: Error): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#settle(false);
    this.#stream.abort(reason);
  }

  #settle(isAcked: boolean): void {
    this.#waiting?.resolve(isAcked);
    this.#waiting = undefined;
  }

  async #read(): Promise<void> {
    const { peer, onAck, onBroken } = this.#options;
    let broken = new Error(`Node ${peer} closed its stream.`);
    try {
      for await (const response of this.#stream.frames()) {
        onAck(checkFrameSize(response));
        this.unacked = 0;
        this.#settle(true);
      }
    } catch (error) {
      broken = toError(error);
    }
    if (this.#hasEnded) return;
    const hadPendingPing = this.#waiting !== undefined;
    this.end(broken);
    onBroken(hadPendingPing);
  }
}

/** @throws NetworkError `too_large` */
function checkFrameSize(frame: Uint8Array): Uint8Array {
  if (frame.byteLength <= maxPingBytes) return frame;
  throw new NetworkError(
    "too_large",
    `Ping of ${frame.byteLength} bytes exceeds the size limit. If this persists, check that all nodes run the same version.`,
  );
}
