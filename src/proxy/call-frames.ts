import { z } from "zod";
import { taskId } from "../kernel/index.ts";
import type { Call } from "../names/index.ts";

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
/** In the pieces in which it has arrived. */
export type Payload = readonly Uint8Array[];
export type Frame = {
  readonly kind: FrameKind;
  readonly stream: number;
  readonly length: number;
  readonly payload: Payload;
};

export const headerBytes = 8;
export const payloadMaxBytes = 262_144;
export const streamIdMax = 2 ** 30 - 1;
const callMaxBytes = 1_024;
/** A frame that trickles in is put together on the way: a piece takes more than its octets. */
const piecesMax = 64;

export function writeHeader(to: Uint8Array, kind: FrameKind, stream: number, length: number): void {
  writeNumber(to, 0, (kind << 24) | length);
  writeNumber(to, 4, stream);
}

/** Cuts what arrives into frames, without copying their payload. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => boolean;
  readonly #header = new Uint8Array(headerBytes);
  /** Octets of the present frame that have arrived. */
  #seen = 0;
  #pieces: Uint8Array[] = [];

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
      const taken = Math.min(headerBytes + length - this.#seen, chunk.length - at);
      if (taken > 0) this.#keep(taken === chunk.length ? chunk : chunk.subarray(at, at + taken));
      at += taken;
      this.#seen += taken;
      if (this.#seen < headerBytes + length) return true;
      const payload = this.#pieces;
      this.#pieces = [];
      this.#seen = 0;
      if (!this.#onFrame({ kind, stream: readNumber(header, 4), length, payload })) return false;
    }
    return true;
  }

  #keep(piece: Uint8Array): void {
    if (this.#pieces.push(piece) > piecesMax) this.#pieces = [copyOf(this.#pieces)];
  }
}

function isKindOfLength(kind: number, length: number): kind is FrameKind {
  if (kind === frameKinds.data) return length <= payloadMaxBytes;
  if (kind === frameKinds.open) return length <= callMaxBytes;
  if (kind === frameKinds.credit) return length === 4;
  return kind >= frameKinds.opened && kind <= frameKinds.pong && length === 0;
}

/** In one piece, which keeps nothing else in memory. */
export function copyOf(payload: Payload): Uint8Array {
  const whole = new Uint8Array(payload.reduce((sum, piece) => sum + piece.length, 0));
  let at = 0;
  for (const piece of payload) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole;
}

export function encodeCredit(credit: number): Uint8Array {
  const bytes = new Uint8Array(4);
  writeNumber(bytes, 0, credit);
  return bytes;
}

export function decodeCredit(payload: Payload): number {
  return readNumber(copyOf(payload), 0);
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

function writeNumber(to: Uint8Array, at: number, value: number): void {
  for (let octet = 0; octet < 4; octet++) to[at + octet] = value >>> (24 - 8 * octet);
}

function readNumber(from: Uint8Array, at: number): number {
  let value = 0;
  for (let octet = 0; octet < 4; octet++) value = value * 256 + (from[at + octet] ?? 0);
  return value;
}
