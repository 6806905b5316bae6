import { writeSync } from "node:fs";
import type { Socket } from "node:net";
import { headerBytes, payloadMaxBytes } from "../../call-frames.ts";

/**
 * Reading and writing without a new buffer each time, which would cost more than the cipher does.
 *
 * Node has the option `onread` for that, but neither for sockets that it accepts nor for TLS on top
 * of another socket. So this file, and no other, reaches into a socket and sets what the option
 * would. Where a socket is not made as expected it is used as a stream: slower, and otherwise the
 * same. `direct-io.test.ts` tells whether the pinned Node is.
 */
type Innards = Socket & {
  _handle?: { readonly fd?: number; useUserBuffer?(buffer: Uint8Array): void } | null;
  [field: symbol]: unknown;
};

/** With its header a read fills four records of TLS, and begins no fifth. */
const shared = new ArrayBuffer(payloadMaxBytes - headerBytes);
const whole = new Uint8Array(shared);
let fields: readonly (symbol | undefined)[] | undefined;

/** Starts reading. The octets are lent: the next read of any socket overwrites them. */
export function readLent(socket: Socket, onRead: (bytes: Uint8Array) => void): void {
  const innards = socket as Innards;
  fields ??= ["kBuffer", "kBufferCb"].map((name) =>
    Object.getOwnPropertySymbols(socket).find(({ description }) => description === name),
  );
  const [buffer, callback] = fields;
  // What the stream holds already would be overtaken.
  if (buffer && callback && innards._handle?.useUserBuffer && socket.readableLength === 0) {
    innards[buffer] = whole;
    innards[callback] = (length: number) => void onRead(new Uint8Array(shared, 0, length));
    innards._handle.useUserBuffer(whole);
  } else socket.on("data", onRead);
  socket.resume();
}

/**
 * Writes lent octets to a plain socket. True when the kernel has taken them all; else the rest is
 * copied, and `onWritten` follows.
 */
export function writeLent(socket: Socket, bytes: Uint8Array, onWritten: () => void): boolean {
  const taken = socket.writableLength === 0 ? writeNow(socket as Innards, bytes) : 0;
  if (taken === bytes.length) return true;
  socket.write(new Uint8Array(bytes.subarray(taken)), onWritten);
  return false;
}

function writeNow({ _handle: handle }: Innards, bytes: Uint8Array): number {
  try {
    return handle?.fd === undefined ? 0 : writeSync(handle.fd, bytes);
  } catch {
    // It is full or broken: the stream finds out which.
    return 0;
  }
}
