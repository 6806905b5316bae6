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

/** The octets are lent: the next read of any wire overwrites them. */
export type Reader = {
  onData(lent: Buffer): void;
  /** It expects nothing: what comes all the same must be known before it is used again. */
  readonly isUnused?: boolean;
};

/** False where the socket has to be read as a stream. */
export function lendReads(socket: Socket, reader: Reader): boolean {
  return readInto(socket, incoming.bytes, {
    onLength: (length) => reader.onData(incoming.first(length)),
  });
}

/** What a read has from `start` on. The read itself may not be looked at again. */
export function restOf(lent: Buffer, start: number): Buffer {
  if (turn.reads.isFront(lent)) return turn.reads.toFront(start, lent.length);
  return incoming.isFront(lent) ? incoming.toFront(start, lent.length) : lent.subarray(start);
}

/**
 * A socket of the HTTP/1 engine. All of them read into one buffer, and what the kernel takes at once
 * is written from there: octets are copied to the heap only when they have to wait. Short reads and
 * writes may wait for the end of the turn, so the socket is to be closed by way of its wire.
 */
export class Wire {
  readonly #socket: Socket;
  readonly #descriptor: number;
  #isPaused = true;
  #reader: Reader | undefined;
  readonly #waitingRead = new WaitingRead(turn.reads, this);
  /** Its write that waits. */
  #waitingAt = 0;
  #waitingBytes = 0;
  /** Until the stream is seen to hold nothing. While it is not used, it need not be asked. */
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

  /** A short read may wait for the end of the turn, unless another one follows it. */
  onData(lent: Buffer): void {
    if (!this.#reader?.isUnused && this.#waitingRead.keep(lent)) return;
    this.deliver();
    if (!this.isDestroyed) this.#reader?.onData(lent);
  }

  /** Hands on the read that waits: to be called before the socket's end is acted on. */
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

  /** Whether all that was written is with the kernel. */
  get isFlushed(): boolean {
    return this.#waitingBytes === 0 && this.#socket.writableLength === 0;
  }

  /** A socket with a handle is not, and its stream's state would be one more cache miss. */
  get isDestroyed(): boolean {
    return !mayWriteDirectly(this.#socket) && this.#socket.destroyed;
  }

  get needsDrain(): boolean {
    return this.#mayBeBehind && this.#socket.writableNeedDrain;
  }

  /** Text has a character for each octet; a buffer is given away. `false`: wait for `drain`. */
  write(data: string | Buffer): boolean {
    if (typeof data === "string") return this.writeLent(data, noBytes, "");
    this.flush();
    return this.#toStream(data);
  }

  /** The three in one write. */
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

  /** Sends the write that waits for the end of this turn. */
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

  /** For what may not overtake the write that waits, and need not hurry it. */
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

/** A copy that may be kept. */
function joined(before: string, lent: Buffer, after: string): string | Buffer {
  if (lent.length > singleWriteMaxBytes) return Buffer.concat(piecesOf(before, lent, after));
  return before + lent.toString("latin1") + after;
}

function piecesOf(before: string, lent: Buffer, after: string): readonly Buffer[] {
  const pieces = before === "" ? [lent] : [Buffer.from(before, "latin1"), lent];
  if (after !== "") pieces.push(Buffer.from(after, "latin1"));
  return pieces;
}
