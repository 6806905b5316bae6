// A mesh link: one TLS connection that multiplexes the service connections from one node to
// another.

import type { TLSSocket } from "node:tls";
import {
  type Frame,
  type FrameKind,
  FrameReader,
  frameKinds,
  streamIdMax,
} from "../../call-frames.ts";
import {
  connectTimeoutMs,
  linkDoubtMs,
  linkPingMs,
  linkSilenceMaxMs,
  streamsPerLinkMax,
} from "../limits.ts";
import { Line } from "./line.ts";
import { Outbox } from "./outbox.ts";

/** The local end of a stream on a link. */
export interface Stream {
  /** Returns false if the frame violates the protocol. */
  onFrame(frame: Frame): boolean;
  /** The peer reset the stream, or the link closed. The stream is already detached. */
  onReset(): void;
}

type LinkEvents = {
  /** Absent on the dialling side. Returns false if the frame violates the protocol. */
  readonly onOpen?: (frame: Frame) => boolean;
  readonly onPong?: () => void;
  readonly onClose: () => void;
};

const nothing = new Uint8Array();

/** A link never stops reading. Backpressure applies to individual streams. */
export class Link {
  readonly #line: Line;
  readonly #outbox: Outbox;
  readonly #events: LinkEvents;
  readonly #streams = new Map<number, Stream>();
  #lastId = 0;
  #heard: { readonly reads: number; readonly atMs: number } | undefined;
  /** When the outstanding ping was sent. */
  #pingedAtMs: number | undefined;
  #readsAtPing = 0;
  #roundTripMs = 0;
  #isDoubted = false;
  #isClosed = false;

  constructor(socket: TLSSocket, events: LinkEvents) {
    this.#events = events;
    this.#line = new Line(socket, {
      reader: new FrameReader((frame) => !this.#isClosed && this.#onFrame(frame)),
      onOver: () => this.cut(),
    });
    this.#outbox = new Outbox(this.#line);
  }

  /** Increases whenever data arrives. */
  get reads(): number {
    return this.#line.reads;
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

  /** Whether the link is writable and has stream ids left. */
  get takesCalls(): boolean {
    return this.#line.isWritable && this.#lastId < streamIdMax;
  }

  get isEmpty(): boolean {
    return this.#streams.size === 0 && this.#outbox.isEmpty;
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

  /** Routes the frames with this id to `stream`. */
  attach(id: number, stream: Stream): void {
    this.#lastId = Math.max(this.#lastId, id);
    this.#streams.set(id, stream);
  }

  /** Removes a stream, and sends `finalFrame` if it was still attached. */
  detach(id: number, lastWord?: FrameKind): void {
    if (this.#streams.delete(id) && lastWord !== undefined) this.send(lastWord, id);
  }

  /** Returns false if the link is congested. `onSent` is then called once the frame is written. */
  send(kind: FrameKind, id: number, payload: Uint8Array = nothing, onSent?: () => void): boolean {
    return this.#outbox.add(kind, id, payload, onSent);
  }

  ping(): void {
    if (this.#pingedAtMs !== undefined) return;
    this.#pingedAtMs = performance.now();
    this.#readsAtPing = this.reads;
    this.send(frameKinds.ping, 0);
  }

  /** Pings the peer, and closes the link unless it replies soon. */
  doubt(): void {
    this.#isDoubted = true;
    this.ping();
  }

  sweep(nowMs: number): void {
    if (this.#isDoubted && nowMs - (this.#pingedAtMs ?? nowMs) >= linkDoubtMs) this.cut();
    if (this.#heard?.reads !== this.reads) this.#heard = { reads: this.reads, atMs: nowMs };
    const silenceMs = nowMs - this.#heard.atMs;
    if (silenceMs >= linkSilenceMaxMs && this.#pingedAtMs !== undefined) this.cut();
    else if (silenceMs >= linkPingMs) this.ping();
  }

  /** Closes an empty link gracefully. */
  end(): void {
    this.#line.end();
  }

  /** Closes the link immediately and resets its streams. */
  cut(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#line.destroy();
    this.#events.onClose();
    for (const id of this.#streams.keys()) this.#reset(id);
  }

  #reset(id: number): void {
    const stream = this.#streams.get(id);
    this.#streams.delete(id);
    stream?.onReset();
  }

  #onFrame(frame: Frame): boolean {
    switch (frame.kind) {
      case frameKinds.open:
        return frame.stream > this.#lastId && this.#events.onOpen?.(frame) === true;
      case frameKinds.reset:
        this.#reset(frame.stream);
        return true;
      case frameKinds.ping:
        this.send(frameKinds.pong, 0);
        return true;
      case frameKinds.pong:
        this.#roundTripMs = this.#pingAgeMs;
        this.#pingedAtMs = undefined;
        this.#isDoubted = false;
        this.#events.onPong?.();
        return true;
      default:
        // Frames that were in flight when their stream ended are dropped.
        return this.#streams.get(frame.stream)?.onFrame(frame) ?? frame.stream <= this.#lastId;
    }
  }
}
