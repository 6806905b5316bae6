// The wire protocol of a bulk connection, which carries one stream at a time.

import type { Socket } from "node:net";
import { encodeFrame, type FrameFormat, FrameReader } from "../../../lib/frames.ts";
import { type Abortable, type NodeId, onAbort } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { awaitPeer, brokenStreamError, toAbortError } from "../../errors.ts";
import { checkSize, closeTimeoutMs, maxFrameBytes, peerFrameFormat } from "../../limits.ts";
import type { PeerStream } from "../../peer-network.ts";

/**
 * A frame is `kind u8 | length u32 | payload`, where the kind is an index into this list.
 *
 * The dialler first states its role, `client` or `server`, and gets `ok`. The client then sends
 * `open` with a protocol id, and gets `ok` or `not_served`. Each side sends `data` and finally `end`,
 * after which the client may open the next stream. Closing the connection resets the stream.
 */
const frameKinds = ["client", "server", "open", "ok", "not_served", "data", "end"] as const;
const format: FrameFormat = { ...peerFrameFormat, lengthOffset: 1 };

type FrameKind = (typeof frameKinds)[number];
type Frame = { readonly kind: FrameKind | undefined; readonly payload: Buffer };

/** Frames on an authenticated socket. It reads on demand, which leaves flow control to TCP. */
export class BulkConnection {
  readonly peer: NodeId;
  readonly closed: Promise<void>;
  readonly #socket: Socket;
  readonly #frames: AsyncIterator<Frame, void>;
  #failure: Error | undefined;

  constructor(socket: Socket, peer: NodeId) {
    this.peer = peer;
    this.#socket = socket;
    this.#frames = readFrames(socket);
    this.closed = new Promise((resolve) => socket.once("close", () => resolve()));
    socket.on("error", (error) => this.#fail(error));
  }

  /** Reads the next frame. Any kind but the expected ones breaks the connection. */
  async read(...expected: readonly FrameKind[]): Promise<Frame> {
    const next = await this.#frames.next().catch((error: unknown) => {
      throw this.#fail(error);
    });
    if (next.done) throw this.#fail("the connection was lost");
    if (!expected.some((kind) => kind === next.value.kind))
      throw this.#fail(`expected a frame of kind ${expected.join(" or ")}`);
    return next.value;
  }

  /** Resolves once the kernel has accepted the frame. */
  write(kind: FrameKind, payload: Uint8Array = new Uint8Array()): Promise<void> {
    const bytes = encodeFrame(format, payload);
    bytes[0] = frameKinds.indexOf(kind);
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => {
        if (error || this.#failure) reject(this.#fail(error));
        else resolve();
      });
    });
  }

  destroy(reason: Error = brokenStreamError(this.peer, "the connection was closed")): void {
    this.#failure ??= reason;
    this.#socket.destroy();
  }

  destroyOnAbort({ signal }: Abortable): Disposable {
    return onAbort(signal, () => this.#fail(signal.reason));
  }

  #fail(cause: unknown): Error {
    const failure = this.#failure ?? brokenStreamError(this.peer, cause);
    this.destroy(failure);
    return failure;
  }
}

async function* readFrames(socket: Socket): AsyncGenerator<Frame, void> {
  const reader = new FrameReader(format);
  for await (const chunk of socket) {
    for (const { header, payload } of reader.push(chunk))
      yield { kind: frameKinds[header.readUInt8()], payload };
  }
}

/** One stream on a bulk connection. Once both directions have ended, it releases the connection. */
export class BulkStream implements PeerStream {
  readonly isDedicated = true;
  readonly #connection: BulkConnection;
  readonly #release: () => void;
  #openDirections = 2;
  #closing: Promise<void> | undefined;
  #abortReason: Error | undefined;
  /** One frame is read ahead, so that the end is noticed without a reader. */
  #next: Promise<Uint8Array | undefined>;

  constructor(connection: BulkConnection, release: () => void) {
    this.#connection = connection;
    this.#release = release;
    this.#next = this.#readAhead();
  }

  async send(frame: Uint8Array, { signal }: Abortable): Promise<void> {
    const { peer } = this.#connection;
    checkSize(frame, { what: "frame", maxBytes: maxFrameBytes });
    if (signal.aborted) throw toAbortError(signal, peer);
    if (this.#closing !== undefined) throw brokenStreamError(peer, "it is closed");
    await awaitPeer(this.#connection.write("data", frame), { signal, peer });
  }

  async *frames(): AsyncIterable<Uint8Array> {
    try {
      for (let frame = await this.#take(); frame; frame = await this.#take()) yield frame;
    } finally {
      this.#discardRest().catch(() => undefined);
    }
  }

  close({ signal = timeoutSignal(closeTimeoutMs) }: Partial<Abortable> = {}): Promise<void> {
    // A failure has destroyed the connection, which the reader learns.
    this.#closing ??= this.#sendEnd({ signal }).then(
      () => this.#endDirection(),
      () => undefined,
    );
    return this.#closing;
  }

  abort(reason: Error): void {
    this.#abortReason ??= reason;
    // A released connection may already carry another stream.
    if (this.#openDirections > 0) this.#connection.destroy(reason);
  }

  async #sendEnd(options: Abortable): Promise<void> {
    using _limit = this.#connection.destroyOnAbort(options);
    await this.#connection.write("end");
  }

  async #take(): Promise<Uint8Array | undefined> {
    const frame = await this.#next;
    if (this.#abortReason !== undefined) throw this.#abortReason;
    if (frame !== undefined) this.#next = this.#readAhead();
    return frame;
  }

  /** Keeps the peer from blocking after the reader has left. */
  async #discardRest(): Promise<void> {
    while ((await this.#take()) !== undefined);
  }

  #readAhead(): Promise<Uint8Array | undefined> {
    const next = this.#connection.read("data", "end").then(({ kind, payload }) => {
      if (kind === "data") return payload;
      this.#endDirection();
      return undefined;
    });
    next.catch(() => undefined);
    return next;
  }

  #endDirection(): void {
    this.#openDirections -= 1;
    if (this.#openDirections === 0) this.#release();
  }
}
