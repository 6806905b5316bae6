// The socket wrapper of the HTTP/1 engine, with a shared read buffer and batched writes.

import type { Socket } from "node:net";
import { readMaxBytes, singleWriteMaxBytes } from "../limits.ts";
import {
  descriptorOf,
  encryptsAtOnce,
  mayWriteDirectly,
  readInto,
  reset,
  writeAllNow,
  writeNow,
} from "./direct-io.ts";
import { Room } from "./room.ts";
import { turn } from "./turn.ts";
import { WaitingRead } from "./waiting-read.ts";

const incoming = Room.of(readMaxBytes);

export const noBytes: Buffer = Buffer.alloc(0);

/** Receives borrowed bytes, which the next read on any socket overwrites. */
export type Reader = {
  onData(lent: Buffer): void;
  /** Set while no data is expected. Unsolicited data must be seen before the socket is reused. */
  readonly isUnused?: boolean;
};

/** Reads into the shared buffer. Returns false if the socket must be read as a stream. */
export function lendReads(socket: Socket, reader: Reader): boolean {
  return readInto(socket, incoming.bytes, {
    onLength: (length) => reader.onData(incoming.first(length)),
  });
}

/** Returns the part of a read from `start` on, and invalidates the original view. */
export function restOf(lent: Buffer, start: number): Buffer {
  if (turn.reads.isFront(lent)) return turn.reads.toFront(start, lent.length);
  return incoming.isFront(lent) ? incoming.toFront(start, lent.length) : lent.subarray(start);
}

/**
 * Bytes are copied to the heap only if the kernel cannot take them immediately. Short reads and
 * writes may be deferred to the end of the turn, so always close the socket through this wrapper.
 */
export class Wire {
  readonly #socket: Socket;
  readonly #descriptor: number;
  #isPaused = true;
  #reader: Reader | undefined;
  readonly #waitingRead = new WaitingRead(turn.reads, this);
  /** The position of the deferred write in the batch. */
  #waitingAt = 0;
  #waitingBytes = 0;
  /**
   * True until the stream is seen to be empty. It need not be checked again while it is bypassed.
   */
  #mayBeBehind = true;

  constructor(socket: Socket) {
    this.#socket = socket;
    this.#descriptor = "encrypted" in socket ? -1 : descriptorOf(socket);
  }

  read(reader: Reader): void {
    const socket = this.#socket;
    this.#reader = reader;
    if (readInto(socket, incoming.bytes, this)) this.#isPaused = socket.isPaused();
    else socket.on("data", (chunk: Buffer) => this.onData(chunk));
    this.resume();
  }

  onLength(length: number): void {
    this.onData(incoming.first(length));
  }

  /** Defers a short read to the end of the turn, or until another read follows. */
  onData(lent: Buffer): void {
    if (!this.#reader?.isUnused && this.#waitingRead.keep(lent)) return;
    this.deliver();
    if (!this.isDestroyed) this.#reader?.onData(lent);
  }

  /** Delivers the deferred read. Call it before handling EOF or close. */
  deliver(): void {
    this.#waitingRead.deliver();
  }

  onWaited(lent: Buffer): void {
    this.#reader?.onData(lent);
  }

  pause(): void {
    this.#isPaused = true;
    this.#socket.pause();
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#socket.resume();
  }

  /** Whether all written data has reached the kernel. */
  get isFlushed(): boolean {
    return this.#waitingBytes === 0 && this.#socket.writableLength === 0;
  }

  /** Checks the handle first, since reading the stream's state is another cache miss. */
  get isDestroyed(): boolean {
    return !mayWriteDirectly(this.#socket) && this.#socket.destroyed;
  }

  get needsDrain(): boolean {
    return this.#mayBeBehind && this.#socket.writableNeedDrain;
  }

  /** Writes Latin-1 text, or takes ownership of a buffer. Returns false to wait for `drain`. */
  write(data: string | Buffer): boolean {
    if (typeof data === "string") return this.writeLent(data, noBytes, "");
    this.flush();
    return this.#toStream(data);
  }

  /** Sends all three parts in one write. */
  writeLent(before: string, lent: Buffer, after: string): boolean {
    this.flush();
    const socket = this.#socket;
    const length = before.length + lent.length + after.length;
    this.#mayBeBehind &&= !socket.writable || socket.writableLength > 0;
    const isClear = !this.#mayBeBehind && mayWriteDirectly(socket);
    const isLong = length > singleWriteMaxBytes;
    if (!isClear || (isLong && this.#descriptor < 0)) {
      return this.#toStream(joined(before, lent, after));
    }
    if (isLong) return this.#writeLong(before, lent, after);
    const { writes } = turn;
    if (!writes.hasRoom(length)) writes.settle();
    const { bytes, end: at } = writes;
    bytes.write(before, at, "latin1");
    if (lent.length > 0) bytes.set(lent, at + before.length);
    if (after !== "") bytes.write(after, at + length - after.length, "latin1");
    this.#waitingAt = at;
    this.#waitingBytes = length;
    if (turn.admits()) writes.add(this, length);
    else this.flush();
    return true;
  }

  /** Sends the deferred write now. */
  flush(): void {
    const length = this.#waitingBytes;
    if (length === 0) return;
    this.#waitingBytes = 0;
    const { bytes } = turn.writes;
    const at = this.#waitingAt;
    if (this.#descriptor < 0 && encryptsAtOnce(this.#socket)) {
      this.#toStream(bytes.subarray(at, at + length));
      return;
    }
    const taken = mayWriteDirectly(this.#socket)
      ? writeNow(this.#descriptor, bytes, at, length)
      : 0;
    if (taken < length && this.#socket.writable)
      this.#toStream(bytes.toString("latin1", at + taken, at + length));
  }

  /** Runs a callback after the deferred write, without flushing it early. */
  afterFlush(flush: () => void): void {
    if (this.#waitingBytes === 0) flush();
    else turn.writes.add({ flush }, 0);
  }

  end(onEnded?: () => void): void {
    this.flush();
    this.#mayBeBehind = true;
    this.#socket.end(onEnded);
  }

  destroy(): void {
    this.flush();
    this.#socket.destroy();
  }

  reset(): void {
    this.flush();
    reset(this.#socket);
  }

  #toStream(data: string | Buffer): boolean {
    this.#mayBeBehind = true;
    return this.#socket.write(data, "latin1");
  }

  #writeLong(before: string, lent: Buffer, after: string): boolean {
    const pieces = piecesOf(before, lent, after);
    const taken = writeAllNow(this.#descriptor, pieces);
    if (taken === before.length + lent.length + after.length) return true;
    return this.#toStream(Buffer.concat(pieces).subarray(taken));
  }
}

/** Concatenates the parts into a copy that may be retained. */
function joined(before: string, lent: Buffer, after: string): string | Buffer {
  if (lent.length > singleWriteMaxBytes) return Buffer.concat(piecesOf(before, lent, after));
  return before + lent.toString("latin1") + after;
}

function piecesOf(before: string, lent: Buffer, after: string): readonly Buffer[] {
  const pieces = before === "" ? [lent] : [Buffer.from(before, "latin1"), lent];
  if (after !== "") pieces.push(Buffer.from(after, "latin1"));
  return pieces;
}
