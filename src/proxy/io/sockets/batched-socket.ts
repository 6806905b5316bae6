// The socket wrapper of the HTTP/1 engine, with a shared read buffer and batched writes.

import type { Socket } from "node:net";
import { readMaxBytes, singleWriteMaxBytes } from "../limits.ts";
import { DeferredRead } from "./deferred-read.ts";
import {
  descriptorOf,
  encryptsSynchronously,
  mayWriteDirectly,
  readInto,
  resetSocket,
  writeAllNow,
  writeNow,
} from "./direct-io.ts";
import { ioBatcher } from "./io-batcher.ts";
import { ScratchBuffer } from "./scratch-buffer.ts";

const incoming = ScratchBuffer.allocate(readMaxBytes);

export const noBytes: Buffer = Buffer.alloc(0);

/** Receives borrowed bytes, which the next read on any socket overwrites. */
export type BorrowedReader = {
  onData(borrowed: Buffer): void;
  /** Set while no data is expected. Unsolicited data must be seen before the socket is reused. */
  readonly isUnused?: boolean;
};

/** Reads into the shared buffer. Returns false if the socket must be read as a stream. */
export function readIntoSharedBuffer(socket: Socket, reader: BorrowedReader): boolean {
  return readInto(socket, incoming.bytes, {
    onLength: (length) => reader.onData(incoming.first(length)),
  });
}

/** Returns the part of a read from `start` on, and invalidates the original view. */
export function sliceRead(borrowed: Buffer, start: number): Buffer {
  if (ioBatcher.reads.isFront(borrowed)) return ioBatcher.reads.toFront(start, borrowed.length);
  return incoming.isFront(borrowed)
    ? incoming.toFront(start, borrowed.length)
    : borrowed.subarray(start);
}

/**
 * Bytes are copied to the heap only if the kernel cannot take them immediately. Short reads and
 * writes may be deferred to the end of the turn, so always close the socket through this wrapper.
 */
export class BatchedSocket {
  readonly #socket: Socket;
  readonly #descriptor: number;
  #isPaused = true;
  #reader: BorrowedReader | undefined;
  readonly #deferredRead = new DeferredRead(ioBatcher.reads, this);
  /** The position of the deferred write in the batch. */
  #deferredAt = 0;
  #deferredBytes = 0;
  /**
   * True until the stream is seen to be empty. It need not be checked again while it is bypassed.
   */
  #mayHaveBacklog = true;

  constructor(socket: Socket) {
    this.#socket = socket;
    this.#descriptor = "encrypted" in socket ? -1 : descriptorOf(socket);
  }

  read(reader: BorrowedReader): void {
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
  onData(borrowed: Buffer): void {
    if (!this.#reader?.isUnused && this.#deferredRead.defer(borrowed)) return;
    this.deliver();
    if (!this.isDestroyed) this.#reader?.onData(borrowed);
  }

  /** Delivers the deferred read. Call it before handling EOF or close. */
  deliver(): void {
    this.#deferredRead.deliver();
  }

  onDeferredRead(borrowed: Buffer): void {
    this.#reader?.onData(borrowed);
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
    return this.#deferredBytes === 0 && this.#socket.writableLength === 0;
  }

  /** Checks the handle first, since reading the stream's state is another cache miss. */
  get isDestroyed(): boolean {
    return !mayWriteDirectly(this.#socket) && this.#socket.destroyed;
  }

  get needsDrain(): boolean {
    return this.#mayHaveBacklog && this.#socket.writableNeedDrain;
  }

  /** Writes Latin-1 text, or takes ownership of a buffer. Returns false to wait for `drain`. */
  write(data: string | Buffer): boolean {
    if (typeof data === "string") return this.writeBorrowed(data, noBytes, "");
    this.flush();
    return this.#toStream(data);
  }

  /** Sends all three parts in one write. */
  writeBorrowed(before: string, borrowed: Buffer, after: string): boolean {
    this.flush();
    const socket = this.#socket;
    const length = before.length + borrowed.length + after.length;
    this.#mayHaveBacklog &&= !socket.writable || socket.writableLength > 0;
    const isClear = !this.#mayHaveBacklog && mayWriteDirectly(socket);
    const isLong = length > singleWriteMaxBytes;
    if (!isClear || (isLong && this.#descriptor < 0)) {
      return this.#toStream(concatParts(before, borrowed, after));
    }
    if (isLong) return this.#writeLong(before, borrowed, after);
    const { writes } = ioBatcher;
    if (!writes.hasCapacity(length)) writes.flush();
    const { bytes, end: at } = writes;
    bytes.write(before, at, "latin1");
    if (borrowed.length > 0) bytes.set(borrowed, at + before.length);
    if (after !== "") bytes.write(after, at + length - after.length, "latin1");
    this.#deferredAt = at;
    this.#deferredBytes = length;
    if (ioBatcher.tryDefer()) writes.add(this, length);
    else this.flush();
    return true;
  }

  /** Sends the deferred write now. */
  flush(): void {
    const length = this.#deferredBytes;
    if (length === 0) return;
    this.#deferredBytes = 0;
    const { bytes } = ioBatcher.writes;
    const at = this.#deferredAt;
    if (this.#descriptor < 0 && encryptsSynchronously(this.#socket)) {
      this.#toStream(bytes.subarray(at, at + length));
      return;
    }
    const written = mayWriteDirectly(this.#socket)
      ? writeNow(this.#descriptor, bytes, at, length)
      : 0;
    if (written < length && this.#socket.writable)
      this.#toStream(bytes.toString("latin1", at + written, at + length));
  }

  /** Runs a callback after the deferred write, without flushing it early. */
  afterFlush(flush: () => void): void {
    if (this.#deferredBytes === 0) flush();
    else ioBatcher.writes.add({ flush }, 0);
  }

  end(onEnded?: () => void): void {
    this.flush();
    this.#mayHaveBacklog = true;
    this.#socket.end(onEnded);
  }

  destroy(): void {
    this.flush();
    this.#socket.destroy();
  }

  reset(): void {
    this.flush();
    resetSocket(this.#socket);
  }

  #toStream(data: string | Buffer): boolean {
    this.#mayHaveBacklog = true;
    return this.#socket.write(data, "latin1");
  }

  #writeLong(before: string, borrowed: Buffer, after: string): boolean {
    const chunks = toBuffers(before, borrowed, after);
    const written = writeAllNow(this.#descriptor, chunks);
    if (written === before.length + borrowed.length + after.length) return true;
    return this.#toStream(Buffer.concat(chunks).subarray(written));
  }
}

/** Concatenates the parts into a copy that may be retained. */
function concatParts(before: string, borrowed: Buffer, after: string): string | Buffer {
  if (borrowed.length > singleWriteMaxBytes)
    return Buffer.concat(toBuffers(before, borrowed, after));
  return before + borrowed.toString("latin1") + after;
}

function toBuffers(before: string, borrowed: Buffer, after: string): readonly Buffer[] {
  const chunks = before === "" ? [borrowed] : [Buffer.from(before, "latin1"), borrowed];
  if (after !== "") chunks.push(Buffer.from(after, "latin1"));
  return chunks;
}
