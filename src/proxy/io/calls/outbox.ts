import type { Writable } from "node:stream";
import {
  type FrameKind,
  frameKinds,
  headerBytes,
  payloadMaxBytes,
  writeFrame,
} from "../../call-frames.ts";
import { linkBacklogBytes, linkBacklogFramesMax } from "../limits.ts";

/** Frames that leave in one write. */
type Batch = {
  readonly bytes: Buffer;
  length: number;
  frames: number;
  readonly waiting: (() => void)[];
};

const batchBytes = 2 * (headerBytes + payloadMaxBytes);
const sparesMax = 16;
/** Of all links, so that an idle one holds none. */
const spares: Buffer[] = [];

/** Sends the frames of a link: the first at once, and together those that come while it leaves. */
export class Outbox {
  readonly #socket: Writable;
  readonly #queue: Batch[] = [];
  /** What may overtake data: on a slow line a new call would not be answered in time behind them. */
  readonly #urgent: Batch[] = [];
  #leaving: readonly Batch[] = [];
  #bytes = 0;
  #frames = 0;

  constructor(socket: Writable) {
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
    const keepsPlace =
      kind === frameKinds.data || kind === frameKinds.end || kind === frameKinds.reset;
    const batch = batchWithRoom(keepsPlace ? this.#queue : this.#urgent, size);
    writeFrame(batch.bytes, batch.length, { kind, stream, payload });
    batch.length += size;
    batch.frames += 1;
    this.#bytes += size;
    this.#frames += 1;
    if (isCongested && onSent !== undefined) batch.waiting.push(onSent);
    if (this.#leaving.length === 0) this.#sendNext();
    return !isCongested;
  }

  /** Data go along with what is urgent, or a steady run of new calls would keep them waiting. */
  #sendNext(): void {
    const leaving = this.#urgent.splice(0);
    const data = this.#queue.shift();
    if (data !== undefined) leaving.push(data);
    this.#leaving = leaving;
    const last = leaving.at(-1);
    if (leaving.length > 1) this.#socket.cork();
    for (const batch of leaving) {
      const bytes = batch.bytes.subarray(0, batch.length);
      this.#socket.write(bytes, batch === last ? this.#onSent : undefined);
    }
    this.#socket.uncork();
  }

  readonly #onSent = (error?: Error | null): void => {
    if (error) return;
    for (const batch of this.#leaving) {
      this.#bytes -= batch.length;
      this.#frames -= batch.frames;
      if (spares.length < sparesMax) spares.push(batch.bytes);
      for (const wake of batch.waiting) wake();
    }
    this.#sendNext();
  };
}

function batchWithRoom(queue: Batch[], size: number): Batch {
  const last = queue.at(-1);
  if (last !== undefined && last.length + size <= batchBytes) return last;
  const bytes = spares.pop() ?? Buffer.allocUnsafeSlow(batchBytes);
  const batch = { bytes, length: 0, frames: 0, waiting: [] };
  queue.push(batch);
  return batch;
}
