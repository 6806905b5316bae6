import type { Socket } from "node:net";
import { type FrameKind, headerBytes, payloadMaxBytes, writeFrame } from "../../call-frames.ts";
import { linkBacklogBytes, linkBacklogFramesMax } from "../limits.ts";

/** Frames that leave in one write. */
type Batch = {
  readonly bytes: Buffer;
  length: number;
  frames: number;
  readonly waiting: (() => void)[];
};

const batchBytes = 2 * (headerBytes + payloadMaxBytes);
const sparesMax = 8;
/** Of all links, so that an idle one holds none. */
const spares: Buffer[] = [];

/** Sends the frames of a link: the first at once, and together those that come while it leaves. */
export class Outbox {
  readonly #socket: Socket;
  readonly #queue: Batch[] = [];
  #leaving: Batch | undefined;
  #bytes = 0;
  #frames = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  get isCongested(): boolean {
    return this.#bytes > linkBacklogBytes;
  }

  /** Copies the payload. False when it is congested: then `onSent` follows when the frame has left. */
  add(kind: FrameKind, stream: number, payload: Uint8Array, onSent?: () => void): boolean {
    if (this.#frames >= linkBacklogFramesMax) this.#socket.destroy();
    if (!this.#socket.writable) return true;
    const { isCongested } = this;
    const size = headerBytes + payload.length;
    const batch = this.#batchWithRoom(size);
    writeFrame(batch.bytes, batch.length, { kind, stream, payload });
    batch.length += size;
    batch.frames += 1;
    this.#bytes += size;
    this.#frames += 1;
    if (isCongested && onSent !== undefined) batch.waiting.push(onSent);
    if (this.#leaving === undefined) this.#sendNext();
    return !isCongested;
  }

  #batchWithRoom(size: number): Batch {
    const last = this.#queue.at(-1);
    if (last !== undefined && last.length + size <= batchBytes) return last;
    const bytes = spares.pop() ?? Buffer.allocUnsafeSlow(batchBytes);
    const batch = { bytes, length: 0, frames: 0, waiting: [] };
    this.#queue.push(batch);
    return batch;
  }

  #sendNext(): void {
    const batch = this.#queue.shift();
    this.#leaving = batch;
    if (batch !== undefined)
      this.#socket.write(batch.bytes.subarray(0, batch.length), this.#onSent);
  }

  readonly #onSent = (error?: Error | null): void => {
    const batch = this.#leaving;
    if (error || batch === undefined) return;
    this.#bytes -= batch.length;
    this.#frames -= batch.frames;
    if (spares.length < sparesMax) spares.push(batch.bytes);
    this.#sendNext();
    for (const wake of batch.waiting) wake();
  };
}
