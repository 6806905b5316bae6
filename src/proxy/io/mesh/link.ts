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

/** This side's end of a call on a link. */
export interface Stream {
  /** False when the frame breaks the protocol. */
  onFrame(frame: Frame): boolean;
  /** The other side has reset it, or the link is gone. It is off the link already. */
  onReset(): void;
}

type LinkEvents = {
  /** Absent on the side that has dialled. False when the frame breaks the protocol. */
  readonly onOpen?: (frame: Frame) => boolean;
  readonly onPong?: () => void;
  readonly onClose: () => void;
};

const nothing = new Uint8Array();

/** The connection that one node's calls to another share. It is always read: streams wait, it never. */
export class Link {
  readonly #line: Line;
  readonly #outbox: Outbox;
  readonly #events: LinkEvents;
  readonly #streams = new Map<number, Stream>();
  #lastId = 0;
  #heard: { readonly reads: number; readonly atMs: number } | undefined;
  /** Of the ping that is not answered yet. */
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

  /** Goes up whenever something arrives. */
  get reads(): number {
    return this.#line.reads;
  }

  /** How long the last ping took, or the present one if that is longer already. */
  get lagMs(): number {
    return Math.max(this.#roundTripMs, this.#pingAgeMs);
  }

  /** Asked for a word, it has said nothing for as long as a call would wait. */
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

  /** It is not ending, and has numbers left. */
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

  /** From now on it gets the frames of this number. */
  attach(id: number, stream: Stream): void {
    this.#lastId = Math.max(this.#lastId, id);
    this.#streams.set(id, stream);
  }

  /** Takes a stream off the link; the other side is told so if it was still on it. */
  detach(id: number, lastWord?: FrameKind): void {
    if (this.#streams.delete(id) && lastWord !== undefined) this.send(lastWord, id);
  }

  /** False when the link is congested: then `onSent` is called when the frame has left. */
  send(kind: FrameKind, id: number, payload: Uint8Array = nothing, onSent?: () => void): boolean {
    return this.#outbox.add(kind, id, payload, onSent);
  }

  ping(): void {
    if (this.#pingedAtMs !== undefined) return;
    this.#pingedAtMs = performance.now();
    this.#readsAtPing = this.reads;
    this.send(frameKinds.ping, 0);
  }

  /** It is cut soon, unless it answers. */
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

  /** Closes an empty one, when the other side has got all that was sent. */
  end(): void {
    this.#line.end();
  }

  /** Closes it now, and resets its streams. */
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
        // What was under way when its stream ended is dropped.
        return this.#streams.get(frame.stream)?.onFrame(frame) ?? frame.stream <= this.#lastId;
    }
  }
}
