import { z } from "zod";
import { taskId } from "../lib/index.ts";
import type { Call } from "./discovery/index.ts";

/**
 * Frame types of the mesh protocol, which multiplexes service connections between two proxies. Each
 * service connection is a stream, and the dialling side assigns increasing stream ids.
 *
 * Frame layout, big-endian: kind (1 byte), payload length (3), stream id (4), payload.
 */
export const frameKinds = {
  /** Carries the `ServiceConnection` as JSON. The peer replies with one of the next three kinds. */
  open: 1,
  opened: 2,
  refused: 3,
  absent: 4,
  /** Carries TCP bytes or one datagram. */
  data: 5,
  /** Grants flow control credit (4 bytes). See `flow-control.ts`. */
  credit: 6,
  /** Half-closes the stream: the sender has no more data. */
  end: 7,
  /** Aborts the stream in both directions. */
  reset: 8,
  /** Pings and pongs use stream 0. */
  ping: 9,
  pong: 10,
} as const;

export type FrameKind = (typeof frameKinds)[keyof typeof frameKinds];
export type Frame = {
  readonly kind: FrameKind;
  readonly stream: number;
  /** Borrowed from the read buffer. Copy it to retain it. */
  readonly payload: Uint8Array;
};

export const headerBytes = 8;
export const payloadMaxBytes = 65_536;
export const streamIdMax = 2 ** 30 - 1;
const callMaxBytes = 1_024;

export function writeFrame(to: Uint8Array, at: number, { kind, stream, payload }: Frame): void {
  writeNumber(to, at, (kind << 24) | payload.length);
  writeNumber(to, at + 4, stream);
  to.set(payload, at + headerBytes);
}

/** Splits a byte stream into mesh frames, without retaining the input buffers. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => boolean;
  readonly #header = new Uint8Array(headerBytes);
  /** Bytes of the current frame received so far. */
  #seen = 0;
  /** Reassembles a payload that spans several chunks. */
  #room = new Uint8Array();

  /** `onFrame` returns whether the frame was valid. */
  constructor(onFrame: (frame: Frame) => boolean) {
    this.#onFrame = onFrame;
  }

  /** Returns false at the first invalid frame. The reader must not be used after that. */
  read(chunk: Uint8Array): boolean {
    const header = this.#header;
    for (let at = 0; at < chunk.length; ) {
      while (this.#seen < headerBytes) {
        if (at === chunk.length) return true;
        header[this.#seen++] = chunk[at++] ?? 0;
      }
      const kind = header[0] ?? 0;
      const length = readNumber(header, 0) & 0xff_ffff;
      if (!isKindOfLength(kind, length)) return false;
      const had = this.#seen - headerBytes;
      const taken = Math.min(length - had, chunk.length - at);
      const piece = pieceOf(chunk, at, at + taken);
      at += taken;
      this.#seen += taken;
      if (taken < length) this.#roomFor(length).set(piece, had);
      if (had + taken < length) return true;
      this.#seen = 0;
      const payload = taken === length ? piece : this.#room.subarray(0, length);
      if (!this.#onFrame({ kind, stream: readNumber(header, 4), payload })) return false;
    }
    return true;
  }

  #roomFor(length: number): Uint8Array {
    if (this.#room.length < length)
      this.#room = new Uint8Array(Math.min(2 * length, payloadMaxBytes));
    return this.#room;
  }
}

/**
 * Caches payload views, which are expensive to create. Short reads reuse the same chunk views, and
 * most contain exactly one frame.
 */
const payloadViews = new WeakMap<Uint8Array, Uint8Array>();
const shortChunkBytes = 2_048;

function pieceOf(chunk: Uint8Array, start: number, end: number): Uint8Array {
  if (start !== headerBytes || end !== chunk.length || end >= shortChunkBytes) {
    return end - start === chunk.length ? chunk : chunk.subarray(start, end);
  }
  const known = payloadViews.get(chunk);
  if (known !== undefined) return known;
  const view = chunk.subarray(start);
  payloadViews.set(chunk, view);
  return view;
}

function isKindOfLength(kind: number, length: number): kind is FrameKind {
  if (kind === frameKinds.data) return length <= payloadMaxBytes;
  if (kind === frameKinds.open) return length <= callMaxBytes;
  if (kind === frameKinds.credit) return length === 4;
  return kind >= frameKinds.opened && kind <= frameKinds.pong && length === 0;
}

export function encodeCredit(credit: number): Uint8Array {
  const bytes = new Uint8Array(4);
  writeNumber(bytes, 0, credit);
  return bytes;
}

export function decodeCredit(payload: Uint8Array): number {
  return readNumber(payload, 0);
}

const task = z.string().transform(taskId);
const callSchema = z.object({
  protocol: z.enum(["tcp", "udp"]),
  to: z.ipv4(),
  port: z.int().min(1).max(65_535),
  task,
  caller: z.discriminatedUnion("kind", [
    z.object({ kind: z.literal("task"), task, address: z.ipv4() }),
    z.object({ kind: z.enum(["machine", "outside"]) }),
  ]),
});

export function parseCall(text: string): Call | undefined {
  try {
    return callSchema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}

export function writeNumber(to: Uint8Array, at: number, value: number): void {
  for (let octet = 0; octet < 4; octet++) to[at + octet] = value >>> (24 - 8 * octet);
}

function readNumber(from: Uint8Array, at: number): number {
  let value = 0;
  for (let octet = 0; octet < 4; octet++) value = value * 256 + (from[at + octet] ?? 0);
  return value;
}
