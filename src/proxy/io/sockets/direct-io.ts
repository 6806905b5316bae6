import { writeSync, writevSync } from "node:fs";
import { Socket } from "node:net";
import { headerBytes, payloadMaxBytes } from "../../call-frames.ts";
import { Departures } from "./departures.ts";
import { Room } from "./room.ts";

/**
 * Reading and writing without a new buffer each time, which would cost more than the cipher does.
 *
 * Node has the option `onread` for that, but neither for sockets that it accepts nor for TLS on top
 * of another socket. So this file, and no other, reaches into a socket and sets what the option
 * would.
 *
 * A mistake here could send one client's bytes to another, so the fast path runs only on the Node
 * version that it was tested with. Otherwise sockets are used as ordinary streams. `stopReading` and
 * `reset` apply in both modes: they move no data, and Node has no public equivalent.
 */

/** Must equal the version pinned in package.json. Review this file before changing it. */
export const testedNodeVersion = "26.10.0";

const isEnabled =
  process.versions.node === testedNodeVersion && process.env["SKEIN_PROXY_DIRECT_IO"] !== "off";

type Innards = Socket & {
  _handle?: Handle | null;
  _events?: Partial<Record<"data" | "drain" | "end" | "close", unknown>>;
  _parent?: Socket | null;
  _writableState?: { readonly writing?: boolean };
  [field: symbol]: unknown;
};

type Handle = {
  readonly fd?: number;
  onread?: (this: Handle, chunk?: ArrayBuffer) => unknown;
  /** Ours. */
  receiver?: Receiver | undefined;
  mayEndWait?: boolean;
  readStop?(): void;
  useUserBuffer?(buffer: Uint8Array): void;
};

/** Hears how many octets a read has left at the start of its room. */
type Receiver = { onLength(length: number): void };

type StreamBinding = { readonly streamBaseState?: Int32Array; readonly kReadBytesOrError?: number };

/** With its header a read fills four records of TLS, and begins no fifth. */
const shared = Room.of(payloadMaxBytes - headerBytes);
const sample = new Socket();
const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) =>
  Object.getOwnPropertySymbols(sample).find(({ description }) => description === name),
);

/** Where Node leaves the length of a read, or its error. */
const { streamBaseState: outcomes, kReadBytesOrError: lengthAt } = streamBinding();
/** Node's own, the same for all handles. */
let readAsStream: Handle["onread"];
const departures = new Departures();

function streamBinding(): StreamBinding {
  if (!isEnabled) return {};
  return (process as unknown as { binding(name: string): StreamBinding }).binding("stream_wrap");
}

/** The socket's native handle. Undefined once it is closed, or when the fast path is off. */
function handleOf(socket: Socket): Handle | undefined {
  return isEnabled ? ((socket as Innards)._handle ?? undefined) : undefined;
}

/** Starts reading. The octets are lent: the next read of any socket overwrites them. */
export function readLent(socket: Socket, onRead: (bytes: Uint8Array) => void): void {
  const onLength = (length: number) => void onRead(shared.first(length));
  if (!readInto(socket, shared.bytes, { onLength })) socket.on("data", onRead);
  socket.resume();
}

/** Has all further reads go to the start of `room`. False where that cannot be done. */
export function readInto(socket: Socket, room: Uint8Array, receiver: Receiver): boolean {
  const innards = socket as Innards;
  const handle = handleOf(socket);
  if (!buffer || !callback || !handle?.useUserBuffer) return false;
  // What the stream holds already would be overtaken.
  if (socket.readableLength > 0) return false;
  if (innards[buffer] !== room) handle.useUserBuffer(room);
  innards[buffer] = room;
  // By way of a name: V8 makes a function in the old generation if it is assigned to a field at once.
  const onLength = (length: number) => receiver.onLength(length);
  innards[callback] = onLength;
  if (!socket.timeout && replaceReader(handle)) handle.receiver = receiver;
  return true;
}

/**
 * To close a socket costs Node many times as much as to hear of its end. When thousands of clients
 * leave at once, their ends are passed on a few at a time, as if the network had spread them out.
 */
export function letEndWait(socket: Socket): void {
  const handle = handleOf(socket);
  if (handle && replaceReader(handle)) handle.mayEndWait = true;
  departures.onArrival();
}

function replaceReader(handle: Handle): boolean {
  if (handle.mayEndWait !== undefined) return true;
  readAsStream ??= handle.onread;
  if (outcomes === undefined || lengthAt === undefined || !readAsStream) return false;
  // In one order, so that all handles keep one shape.
  handle.receiver = undefined;
  handle.mayEndWait = false;
  handle.onread = readDirectly;
  return true;
}

/**
 * Node's reader sees every kind of socket of the process, so V8 looks up each of its fields anew. It
 * is left with ends and errors. After a system call each object that is touched is a cache miss:
 * this touches neither the socket nor a closure of its own.
 */
function readDirectly(this: Handle, chunk?: ArrayBuffer): void {
  const length = outcomes?.[lengthAt ?? 0] ?? 0;
  const { receiver } = this;
  if (length > 0 && receiver !== undefined) receiver.onLength(length);
  else if (length < 0 && this.mayEndWait && !departures.admits()) endLater(this, length);
  else readAsStream?.call(this, chunk);
}

function endLater(handle: Handle, outcome: number): void {
  departures.putOff(() => {
    // Node takes the reader from a socket that is destroyed.
    if (handle.onread !== readDirectly || outcomes === undefined) return;
    outcomes[lengthAt ?? 0] = outcome;
    readAsStream?.call(handle);
  });
}

/** In the place of `setTimeout`, which is put off only by reads that pass through the stream. */
export function afterSilence(socket: Socket, ms: number, onSilence: () => void): void {
  const handle = handleOf(socket);
  if (handle) handle.receiver = undefined;
  socket.setTimeout(ms, onSilence);
}

/** Whether its descriptor is still its own, and no time-out has to hear of each write. */
export function mayWriteDirectly(socket: Socket): boolean {
  return handleOf(socket) !== undefined && !socket.timeout;
}

/**
 * Whether the next write may be lent. An idle stream passes it straight to Node's TLS,
 * which encrypts or copies it before it returns, however full the connection is.
 */
export function encryptsAtOnce(socket: Socket): boolean {
  // Not by its length: behind an empty write the next one queues too.
  const isIdle = isEnabled && (socket as Innards)._writableState?.writing === false;
  if (!isIdle || !("encrypted" in socket) || socket.connecting) return false;
  return socket.writable && socket.writableCorked === 0;
}

/** Writes lent octets to a plain socket that is connected, and that nobody else writes to. */
export class LentWriter {
  readonly #socket: Innards;
  /** Asking for it is a call into Node. */
  readonly #descriptor: number;
  #mayBeBehind = true;

  constructor(socket: Socket) {
    this.#socket = socket as Innards;
    this.#descriptor = descriptorOf(socket);
  }

  /** True when the kernel has taken them all; else the rest is copied, and `onWritten` follows. */
  write(bytes: Uint8Array, onWritten: () => void): boolean {
    const socket = this.#socket;
    this.#mayBeBehind &&= socket.writableLength > 0;
    const isClear = !this.#mayBeBehind && mayWriteDirectly(socket);
    const taken = isClear ? writeNow(this.#descriptor, bytes, 0, bytes.length) : 0;
    if (taken === bytes.length) return true;
    this.#mayBeBehind = true;
    socket.write(new Uint8Array(bytes.subarray(taken)), onWritten);
    return false;
  }
}

/** Negative where there is none. Once the socket is destroyed, the number is another one's. */
export function descriptorOf(socket: Socket): number {
  return handleOf(socket)?.fd ?? -1;
}

/** How many octets the kernel has taken. Of a full or broken socket none: its stream finds out which. */
export function writeNow(
  descriptor: number,
  bytes: Uint8Array,
  at: number,
  length: number,
): number {
  try {
    return descriptor < 0 ? 0 : writeSync(descriptor, bytes, at, length);
  } catch {
    return 0;
  }
}

/** The same for several pieces, in one system call. */
export function writeAllNow(descriptor: number, pieces: readonly Uint8Array[]): number {
  try {
    return writevSync(descriptor, pieces);
  } catch {
    return 0;
  }
}

/** A socket that has read its end reads no more: it takes a write, be it empty, to hear of a reset. */
export function wasReset(socket: Socket): boolean {
  const descriptor = descriptorOf(socket);
  try {
    if (descriptor >= 0) writeSync(descriptor, shared.bytes, 0, 0);
    // Through the stream, a reset shows as an error that closes the socket.
    else if (socket.writable && socket.writableLength === 0) socket.write("");
    return false;
  } catch {
    return true;
  }
}

/** Also where a session of HTTP/2 does the reading, which takes up to 2 MB in one turn of the loop. */
export function stopReading(socket: Socket): void {
  (socket as Innards)._handle?.readStop?.();
}

/** Closes so that the other side cannot take it for a proper end, also beneath TLS. */
export function reset(socket: Socket): void {
  const carrier = (socket as Innards)._parent ?? socket;
  try {
    if (socket.writable) carrier.resetAndDestroy();
  } catch {
    // Only TCP has resets.
  }
  socket.destroy();
}

/**
 * For a socket that has closed. Each stream of Node has a closure that V8 makes in the old
 * generation, so all that the stream refers to is copied there as if it lived.
 */
export function letGo(socket: Socket): void {
  if (!isEnabled) return;
  // `removeAllListeners` would cost more than it saves.
  const events = (socket as Innards)._events ?? {};
  events.data = undefined;
  events.drain = undefined;
  events.end = undefined;
  events.close = undefined;
  if (callback !== undefined) (socket as Innards)[callback] = null;
}
