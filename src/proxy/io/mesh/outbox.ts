// The send queue of a mesh link, which batches frames and prioritizes control frames.

import {
  type FrameKind,
  frameKinds,
  headerBytes,
  payloadMaxBytes,
  writeFrame,
} from "../../mesh-frames.ts";
import { linkBacklogBytes, linkBacklogFramesMax } from "../limits.ts";
import { ioBatcher } from "../sockets/io-batcher.ts";
import { ScratchBuffer } from "../sockets/scratch-buffer.ts";
import type { LinkSocket } from "./link-socket.ts";

type Sink = Pick<LinkSocket, "isWritable" | "write" | "destroy">;

/** Frames that are sent in one write. */
type Batch = {
  readonly buffer: ScratchBuffer;
  length: number;
  frames: number;
  readonly waiting: (() => void)[];
};

const batchMaxBytes = 2 * (headerBytes + payloadMaxBytes);
/** Enough for the backlogs of many busy links. Most are freed at the next sweep. */
const sparesMax = 256;
const idleSparesMax = 16;
/** A buffer pool for all links, so that an idle link holds no memory. */
const spares: ScratchBuffer[] = [];

export function trimSpareBuffers(): void {
  spares.splice(idleSparesMax);
}

/** Sends frames immediately when the link is quiet, and several per write under load. */
export class LinkOutbox {
  readonly #socket: Sink;
  readonly #queue: Batch[] = [];
  /** Control frames, which overtake data so that new streams open in time on a slow link. */
  readonly #urgent: Batch[] = [];
  #inFlight: Batch | undefined;
  /** The batches to send next. No more frames are added to them. */
  #round: Batch[] = [];
  #bytes = 0;
  #frames = 0;
  #awaitsFlush = false;

  constructor(socket: Sink) {
    this.#socket = socket;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  get isCongested(): boolean {
    return this.#bytes > linkBacklogBytes;
  }

  /**
   * Queues a copy of the frame. Returns false if congested, and calls `onSent` once it is written.
   */
  add(kind: FrameKind, stream: number, payload: Uint8Array, onSent?: () => void): boolean {
    if (this.#frames >= linkBacklogFramesMax) this.#socket.destroy();
    if (!this.#socket.isWritable) return true;
    const { isCongested } = this;
    const size = headerBytes + payload.length;
    const batch = reserveBatch(isOrdered(kind) ? this.#queue : this.#urgent, size);
    writeFrame(batch.buffer.bytes, batch.length, { kind, stream, payload });
    batch.length += size;
    batch.frames += 1;
    this.#bytes += size;
    this.#frames += 1;
    if (isCongested && onSent !== undefined) batch.waiting.push(onSent);
    if (this.#inFlight === undefined && !this.#tryDefer()) this.#sendNext();
    return !isCongested;
  }

  /** Called at the end of an event loop turn in which a frame was deferred. */
  flush(): void {
    this.#awaitsFlush = false;
    if (this.#inFlight === undefined) this.#sendNext();
  }

  /**
   * Writes are expensive, so frames wait for the end of the turn while the largest would still fit.
   */
  #tryDefer(): boolean {
    if (this.#bytes > batchMaxBytes / 2 || !ioBatcher.tryDefer()) return false;
    if (!this.#awaitsFlush) ioBatcher.writes.add(this, 0);
    this.#awaitsFlush = true;
    return true;
  }

  #sendNext(): void {
    const batch = this.#next();
    this.#inFlight = batch;
    if (batch !== undefined) this.#socket.write(batch.buffer.first(batch.length), this.#onSent);
  }

  /**
   * Takes all control batches, since they may open the streams that data belongs to. Then takes one
   * data batch, so that a steady flow of new streams cannot starve data.
   */
  #next(): Batch | undefined {
    if (this.#round.length === 0) {
      // `shift` calls into the V8 runtime, and there is usually only one batch.
      if (this.#urgent.length === 0)
        return this.#queue.length > 1 ? this.#queue.shift() : this.#queue.pop();
      this.#round = [...this.#urgent.splice(0), ...this.#queue.splice(0, 1)];
    }
    return this.#round.shift();
  }

  readonly #onSent = (error?: Error | null): void => {
    if (error || this.#inFlight === undefined) return;
    this.#release(this.#inFlight);
    this.#sendNext();
  };

  #release(batch: Batch): void {
    this.#bytes -= batch.length;
    this.#frames -= batch.frames;
    if (spares.length < sparesMax) spares.push(batch.buffer);
    for (const wake of batch.waiting) wake();
  }
}

/** Whether a frame must stay behind the data that was queued before it. */
function isOrdered(kind: FrameKind): boolean {
  const { data, end, reset, moved, checkpoint } = frameKinds;
  return kind === data || kind === end || kind === reset || kind === moved || kind === checkpoint;
}

function reserveBatch(queue: Batch[], size: number): Batch {
  const last = queue.at(-1);
  if (last !== undefined && last.length + size <= batchMaxBytes) return last;
  const buffer = spares.pop() ?? ScratchBuffer.allocate(batchMaxBytes);
  const batch = { buffer, length: 0, frames: 0, waiting: [] };
  queue.push(batch);
  return batch;
}
