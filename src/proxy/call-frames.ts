import { z } from "zod";
import { taskId } from "../lib/index.ts";
import type { Call } from "./discovery/index.ts";

/**
 * What two proxies say on the connection that their calls share. Each call is a stream, numbered
 * upwards by the side that has dialled.
 *
 * A frame: kind (1), length of the payload (3), stream (4), payload. Numbers are big-endian.
 */
export const frameKinds = {
  /** The `Call`, as JSON. One of the next three answers it. */
  open: 1,
  opened: 2,
  refused: 3,
  absent: 4,
  /** Octets of a connection, or one datagram. */
  data: 5,
  /** How much more may be sent (4): see `call-window.ts`. */
  credit: 6,
  /** No data follow in this direction. */
  end: 7,
  /** The stream is over in both. */
  reset: 8,
  /** Of stream 0. */
  ping: 9,
  pong: 10,
} as const;

export type FrameKind = (typeof frameKinds)[keyof typeof frameKinds];
export type Frame = {
  readonly kind: FrameKind;
  readonly stream: number;
  /** Lent: who keeps it has to copy it. */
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

/** Cuts what arrives into frames. It keeps no octet of what it is given. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => boolean;
  readonly #header = new Uint8Array(headerBytes);
  /** Octets of the present frame that have arrived. */
  #seen = 0;
  /** Where a payload that comes in pieces is put together. */
  #room = new Uint8Array();

  /** `onFrame` says whether the frame was in order. */
  constructor(onFrame: (frame: Frame) => boolean) {
    this.#onFrame = onFrame;
  }

  /** False at the first frame that is not in order; nothing may be read after that. */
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

/** Short chunks come as the same views again and again, most with one frame; and a new view is dear. */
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
