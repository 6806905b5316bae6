// A mesh link: one TLS connection that multiplexes the service connections from one node to
// another.

import type { TLSSocket } from "node:tls";
import { FairQueue } from "../../fair-queue.ts";
import {
  type FrameKind,
  frameKinds,
  linkIdBytes,
  type MeshFrame,
  MeshFrameReader,
  streamIdMax,
} from "../../mesh-frames.ts";
import {
  connectTimeoutMs,
  linkPingMs,
  linkSilenceMaxMs,
  lostLinkTimeoutMs,
  streamsPerLinkMax,
} from "../limits.ts";
import { LinkSocket } from "./link-socket.ts";
import { LinkOutbox } from "./outbox.ts";

/** The local end of a stream on a link. */
export interface MeshStream {
  /** Returns false if the frame violates the protocol. */
  onFrame(frame: MeshFrame): boolean;
  /** The peer reset the stream, or the link closed. The stream is already detached. */
  onReset(): void;
}

type LinkEvents = {
  /** Handles `open` and `join` on the accepting side. Returns false for a protocol violation. */
  readonly onOpen?: (frame: MeshFrame) => boolean;
  /** Moves a stream to a bulk link. Only the dialling side can. */
  readonly onMoveRequest?: (id: number) => void;
  readonly onPong?: () => void;
  /** The accepting side wants no more streams on this link. */
  readonly onDrain?: () => void;
  readonly onClose: () => void;
};

const emptyPayload = new Uint8Array();

/** A link never stops reading. Backpressure applies to individual streams. */
export class MeshLink {
  /** The TLS channel binding (RFC 9266), which both ends know. Undefined if it was closed. */
  readonly id: Buffer | undefined;
  readonly queue = new FairQueue(() => this.send(frameKinds.checkpoint, 0));
  readonly #socket: LinkSocket;
  readonly #outbox: LinkOutbox;
  readonly #events: LinkEvents;
  readonly #streams = new Map<number, MeshStream>();
  #lastId = 0;
  #lastRead: { readonly reads: number; readonly atMs: number } | undefined;
  /** When the outstanding ping was sent. */
  #pingedAtMs: number | undefined;
  #readsAtPing = 0;
  #roundTripMs = 0;
  #isSuspect = false;
  #isDraining = false;
  #isClosed = false;

  constructor(socket: TLSSocket, events: LinkEvents) {
    this.#events = events;
    this.id = socket.destroyed
      ? undefined
      : socket.exportKeyingMaterial(linkIdBytes, "EXPORTER-Channel-Binding", Buffer.alloc(0));
    this.#socket = new LinkSocket(socket, {
      reader: new MeshFrameReader((frame) => !this.#isClosed && this.#onFrame(frame)),
      onEnd: () => this.destroy(),
    });
    this.#outbox = new LinkOutbox(this.#socket);
  }

  /** Increases whenever data arrives. */
  get reads(): number {
    return this.#socket.reads;
  }

  /** The last ping's round-trip time, or the outstanding ping's age if that is greater. */
  get lagMs(): number {
    return Math.max(this.#roundTripMs, this.#pingAgeMs);
  }

  /** Whether nothing has arrived for a connect timeout since a ping. */
  get isStalled(): boolean {
    return this.#pingAgeMs >= connectTimeoutMs && this.reads === this.#readsAtPing;
  }

  get #pingAgeMs(): number {
    return this.#pingedAtMs === undefined ? 0 : performance.now() - this.#pingedAtMs;
  }

  get lastId(): number {
    return this.#lastId;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether the link is writable, is not draining, and has stream ids left. */
  get canOpenStreams(): boolean {
    return this.#socket.isWritable && !this.#isDraining && this.#lastId < streamIdMax;
  }

  get isEmpty(): boolean {
    return this.#streams.size === 0 && this.#outbox.isEmpty;
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get isFull(): boolean {
    return this.#streams.size >= streamsPerLinkMax;
  }

  get isCongested(): boolean {
    return this.#outbox.isCongested;
  }

  has(id: number): boolean {
    return this.#streams.has(id);
  }

  get(id: number): MeshStream | undefined {
    return this.#streams.get(id);
  }

  /** Routes the frames with this id to `stream`. */
  attach(id: number, stream: MeshStream): void {
    this.#lastId = Math.max(this.#lastId, id);
    this.#streams.set(id, stream);
  }

  /** Removes a stream, and sends `finalFrame` if it was still attached. */
  detach(id: number, finalFrame?: FrameKind): void {
    if (this.#streams.delete(id) && finalFrame !== undefined) this.send(finalFrame, id);
  }

  /** Returns false if the link is congested. `onSent` is then called once the frame is written. */
  send(
    kind: FrameKind,
    id: number,
    payload: Uint8Array = emptyPayload,
    onSent?: () => void,
  ): boolean {
    return this.#outbox.add(kind, id, payload, onSent);
  }

  /** Asks for a stream to be moved to a bulk link. */
  requestMove(id: number): void {
    if (this.#events.onMoveRequest === undefined) this.send(frameKinds.move, id);
    else this.#events.onMoveRequest(id);
  }

  /** Asks the dialling side to open its next streams on a new link. Open streams continue. */
  drain(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    this.send(frameKinds.end, 0);
  }

  ping(): void {
    if (this.#pingedAtMs !== undefined) return;
    this.#pingedAtMs = performance.now();
    this.#readsAtPing = this.reads;
    this.send(frameKinds.ping, 0);
  }

  /** Pings the peer, and closes the link unless it replies soon. */
  suspect(): void {
    this.#isSuspect = true;
    this.ping();
  }

  sweep(nowMs: number): void {
    if (this.#isSuspect && nowMs - (this.#pingedAtMs ?? nowMs) >= lostLinkTimeoutMs) this.destroy();
    if (this.#lastRead?.reads !== this.reads) this.#lastRead = { reads: this.reads, atMs: nowMs };
    const silenceMs = nowMs - this.#lastRead.atMs;
    if (silenceMs >= linkSilenceMaxMs && this.#pingedAtMs !== undefined) this.destroy();
    else if (silenceMs >= linkPingMs) this.ping();
  }

  /** Closes an empty link gracefully. */
  end(): void {
    this.#socket.end();
  }

  /** Closes the link immediately and resets its streams. */
  destroy(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.destroy();
    this.#events.onClose();
    for (const id of this.#streams.keys()) this.#reset(id);
  }

  #reset(id: number): void {
    const stream = this.#streams.get(id);
    this.#streams.delete(id);
    stream?.onReset();
  }

  #onFrame(frame: MeshFrame): boolean {
    if (frame.kind === frameKinds.end && frame.stream === 0) {
      this.#isDraining = true;
      this.#events.onDrain?.();
      return true;
    }
    switch (frame.kind) {
      case frameKinds.open:
      case frameKinds.join:
        return frame.stream > this.#lastId && this.#events.onOpen?.(frame) === true;
      case frameKinds.reset:
        this.#reset(frame.stream);
        return true;
      case frameKinds.move:
        this.#events.onMoveRequest?.(frame.stream);
        return true;
      case frameKinds.checkpoint:
        this.send(frameKinds.ack, 0);
        return true;
      case frameKinds.ack:
        return this.queue.onAck(performance.now());
      case frameKinds.ping:
        this.send(frameKinds.pong, 0);
        return true;
      case frameKinds.pong:
        this.#roundTripMs = this.#pingAgeMs;
        this.#pingedAtMs = undefined;
        this.#isSuspect = false;
        this.#events.onPong?.();
        return true;
      default:
        // Frames that were in flight when their stream ended are dropped.
        return this.#streams.get(frame.stream)?.onFrame(frame) ?? frame.stream <= this.#lastId;
    }
  }
}
