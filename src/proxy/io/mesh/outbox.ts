import {
  type FrameKind,
  frameKinds,
  headerBytes,
  payloadMaxBytes,
  writeFrame,
} from "../../call-frames.ts";
import { linkBacklogBytes, linkBacklogFramesMax } from "../limits.ts";
import { Room } from "../sockets/room.ts";
import { turn } from "../sockets/turn.ts";
import type { Line } from "./line.ts";

type Outlet = Pick<Line, "isWritable" | "write" | "destroy">;

/** Frames that leave in one write. */
type Batch = {
  readonly room: Room;
  length: number;
  frames: number;
  readonly waiting: (() => void)[];
};

const batchMaxBytes = 2 * (headerBytes + payloadMaxBytes);
const sparesMax = 16;
/** Of all links, so that an idle one holds none. */
const spares: Room[] = [];

/** Sends the frames of a link: each at once while it is quiet, and several in a write under load. */
export class Outbox {
  readonly #line: Outlet;
  readonly #queue: Batch[] = [];
  /** What may overtake data: on a slow line a new call would not be answered in time behind them. */
  readonly #urgent: Batch[] = [];
  #leaving: Batch | undefined;
  /** What follows it, and takes no more frames. */
  #round: Batch[] = [];
  #bytes = 0;
  #frames = 0;
  #awaitsFlush = false;

  constructor(line: Outlet) {
    this.#line = line;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  get isCongested(): boolean {
    return this.#bytes > linkBacklogBytes;
  }

  /** Copies the payload. False when it is congested: then `onSent` follows when the frame has left. */
  add(kind: FrameKind, stream: number, payload: Uint8Array, onSent?: () => void): boolean {
    if (this.#frames >= linkBacklogFramesMax) this.#line.destroy();
    if (!this.#line.isWritable) return true;
    const { isCongested } = this;
    const size = headerBytes + payload.length;
    const keepsPlace =
      kind === frameKinds.data || kind === frameKinds.end || kind === frameKinds.reset;
    const batch = batchWithRoom(keepsPlace ? this.#queue : this.#urgent, size);
    writeFrame(batch.room.bytes, batch.length, { kind, stream, payload });
    batch.length += size;
    batch.frames += 1;
    this.#bytes += size;
    this.#frames += 1;
    if (isCongested && onSent !== undefined) batch.waiting.push(onSent);
    if (this.#leaving === undefined && !this.#awaitsCompany()) this.#sendNext();
    return !isCongested;
  }

  /** At the end of a turn of the loop in which a frame has waited. */
  flush(): void {
    this.#awaitsFlush = false;
    if (this.#leaving === undefined) this.#sendNext();
  }

  /** The frames of one turn leave together while the longest would still fit: writes are expensive. */
  #awaitsCompany(): boolean {
    if (this.#bytes > batchMaxBytes / 2 || !turn.admits()) return false;
    if (!this.#awaitsFlush) turn.writes.add(this, 0);
    this.#awaitsFlush = true;
    return true;
  }

  #sendNext(): void {
    const batch = this.#next();
    this.#leaving = batch;
    if (batch !== undefined) this.#line.write(batch.room.first(batch.length), this.#onSent);
  }

  /**
   * All that is urgent, for it may open the streams that the data are of. Then some of those, or a
   * steady run of new calls would keep them waiting.
   */
  #next(): Batch | undefined {
    if (this.#round.length === 0) {
      // `shift` is a call into V8's runtime, and most often there is just one.
      if (this.#urgent.length === 0)
        return this.#queue.length > 1 ? this.#queue.shift() : this.#queue.pop();
      this.#round = [...this.#urgent.splice(0), ...this.#queue.splice(0, 1)];
    }
    return this.#round.shift();
  }

  readonly #onSent = (error?: Error | null): void => {
    if (error || this.#leaving === undefined) return;
    this.#release(this.#leaving);
    this.#sendNext();
  };

  #release(batch: Batch): void {
    this.#bytes -= batch.length;
    this.#frames -= batch.frames;
    if (spares.length < sparesMax) spares.push(batch.room);
    for (const wake of batch.waiting) wake();
  }
}

function batchWithRoom(queue: Batch[], size: number): Batch {
  const last = queue.at(-1);
  if (last !== undefined && last.length + size <= batchMaxBytes) return last;
  const room = spares.pop() ?? Room.of(batchMaxBytes);
  const batch = { room, length: 0, frames: 0, waiting: [] };
  queue.push(batch);
  return batch;
}
