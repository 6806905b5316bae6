import type { Socket } from "node:net";
import { descriptorOf, readInto, writeAllNow, writeNow } from "./direct-io.ts";
import { readMaxBytes, singleWriteMaxBytes } from "./limits.ts";

const incoming = new ArrayBuffer(readMaxBytes);
const room = new Uint8Array(incoming);
const outgoing = Buffer.allocUnsafeSlow(singleWriteMaxBytes);

export const noBytes: Buffer = Buffer.alloc(0);

/** The octets are lent: the next read of any wire overwrites them. */
type Reader = { onData(lent: Buffer): void };

/** Of the short lengths, made once each: a view costs as much as reading a head does. */
const views = Array.from<Buffer | undefined>({ length: 2_048 });

function viewOf(length: number): Buffer {
  if (length >= views.length) return Buffer.from(incoming, 0, length);
  views[length] ??= Buffer.from(incoming, 0, length);
  return views[length];
}

/** False where the socket has to be read as a stream. */
export function lendReads(socket: Socket, reader: Reader): boolean {
  return readInto(socket, room, (length) => reader.onData(viewOf(length)));
}

/**
 * A socket of the HTTP/1 engine. All of them read into one buffer, and what the kernel takes at once
 * is written from there: octets are copied to the heap only when they have to wait.
 */
export class Wire {
  readonly #socket: Socket;
  readonly #descriptor: number;
  #isPaused = true;

  constructor(socket: Socket) {
    this.#socket = socket;
    this.#descriptor = "encrypted" in socket ? -1 : descriptorOf(socket);
  }

  read(reader: Reader): void {
    const socket = this.#socket;
    if (lendReads(socket, reader)) this.#isPaused = socket.isPaused();
    else socket.on("data", (chunk: Buffer) => reader.onData(chunk));
    this.resume();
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

  /** Text has a character for each octet; a buffer is given away. `false`: wait for `drain`. */
  write(data: string | Buffer): boolean {
    return typeof data === "string" ? this.writeLent(data, noBytes, "") : this.#socket.write(data);
  }

  /** The three in one write. */
  writeLent(before: string, lent: Buffer, after: string): boolean {
    const socket = this.#socket;
    // A time-out is put off only by what passes through the stream.
    const isDirect =
      this.#descriptor >= 0 && socket.writable && socket.writableLength === 0 && !socket.timeout;
    if (!isDirect) return socket.write(joined(before, lent, after), "latin1");
    const length = before.length + lent.length + after.length;
    if (length > outgoing.length) return this.#writeLong(before, lent, after);
    outgoing.write(before, 0, "latin1");
    if (lent.length > 0) outgoing.set(lent, before.length);
    if (after !== "") outgoing.write(after, length - after.length, "latin1");
    const taken = writeNow(this.#descriptor, outgoing, length);
    return taken === length || socket.write(Buffer.from(outgoing.subarray(taken, length)));
  }

  #writeLong(before: string, lent: Buffer, after: string): boolean {
    const pieces = piecesOf(before, lent, after);
    const taken = writeAllNow(this.#descriptor, pieces);
    if (taken === before.length + lent.length + after.length) return true;
    return this.#socket.write(Buffer.concat(pieces).subarray(taken));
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
