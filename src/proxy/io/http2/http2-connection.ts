// Serves a client's HTTP/2 connection: stream limits, flood protection, timeouts and draining.

import type { IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from "node:http2";
import type { Socket } from "node:net";
import { requestHeadMaxBytes } from "../../http/http-head.ts";
import type { FieldList } from "../../http/http2-fields.ts";
import {
  Http2FloodDetector,
  wastedStreamBurst,
  wastedStreamsPerSecond,
} from "../../http/http2-flood-detector.ts";
import { Slab } from "../../slab.ts";
import {
  clientIdleTimeoutMs,
  guaranteedStreams,
  headTimeoutMs,
  lingerTimeoutMs,
  pinnedStreamsMax,
  streamsPerSessionMax,
  streamWindowBytes,
} from "../limits.ts";
import type { ServedConnection } from "../listeners/tcp-listener.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";
import { stopReading } from "../sockets/direct-io.ts";
import { ClientStream, type Http2Downstream } from "./client-stream.ts";
import { refuseStream } from "./resets.ts";
import { http2, sessionOptions, setUpHttp2Session } from "./sessions.ts";
import { coalesceSmallFrames } from "./small-frames.ts";

const options = {
  ...sessionOptions,
  // Both exceed the HTTP/1 parser's limits, which gives a better error. Each cookie counts as a
  // field.
  maxHeaderListPairs: 512,
  settings: {
    maxHeaderListSize: 4 * requestHeadMaxBytes,
    maxConcurrentStreams: streamsPerSessionMax,
    initialWindowSize: streamWindowBytes,
    enableConnectProtocol: true,
  },
  // nghttp2 also counts resets after a complete response, which some gRPC clients send on every
  // call.
  streamResetBurst: 100 * wastedStreamBurst,
  streamResetRate: 100 * wastedStreamsPerSecond,
};

/** Manages the session's limits and lifetime. nghttp2 handles the frames. */
export class Http2Connection implements ServedConnection {
  readonly #socket: Socket;
  readonly #session: ServerHttp2Session;
  readonly #downstream: Http2Downstream;
  readonly #floodDetector: Http2FloodDetector;
  readonly #streams = new Slab<ClientStream>();
  readonly #unstarted: ClientStream[] = [];
  /** The number of unstarted streams that were reset before the next one arrived. */
  #rapidResets = 0;
  #idleSinceMs: number;
  #hasSettings = false;
  #isRejected = false;
  #probedAtMs: number | undefined;

  constructor(socket: Socket, downstream: Http2Downstream) {
    const nowMs = downstream.context.nowMs();
    this.#socket = socket.setKeepAlive(true, clientIdleTimeoutMs);
    this.#downstream = downstream;
    this.#floodDetector = new Http2FloodDetector(nowMs);
    this.#idleSinceMs = nowMs;
    this.#inspectFirstRead();
    const session = http2().performServerHandshake(socket, options);
    this.#session = session;
    setUpHttp2Session(session, socket);
    session.on("stream", (stream, headers, _flags, fields) =>
      this.#onStream(stream, headers, fields),
    );
    session.on("remoteSettings", () => {
      this.#hasSettings = true;
      this.#floodDetector.recordSettings();
      this.#rejectIfFlooding();
    });
    this.#rejectIfFlooding();
  }

  /** Checks buffered input first: Node.js processes all of it before emitting any stream. */
  #inspectFirstRead(): void {
    const socket = this.#socket;
    if (socket.readableLength === 0) return;
    const first: Buffer = socket.read(socket.readableLength);
    this.#floodDetector.recordPreface(first);
    if (!this.#floodDetector.isFlooding) socket.unshift(first);
  }

  get idleSinceMs(): number | undefined {
    return this.#streams.size === 0 ? this.#idleSinceMs : undefined;
  }

  /**
   * Sends GOAWAY, which names the last accepted stream. The client retries later ones elsewhere.
   */
  drain(): void {
    this.#session.close();
    this.#markIdle();
  }

  drainForShutdown(): void {
    this.drain();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  checkDeadline(nowMs: number): void {
    let heldBytes = 0;
    for (const stream of this.#streams.all()) {
      heldBytes += stream.heldBytes;
      stream.checkDeadline(nowMs);
    }
    this.#floodDetector.check(nowMs, { readBytes: this.#socket.bytesRead, heldBytes });
    this.#rejectIfFlooding();
    if (this.#session.closed && !this.#session.destroyed) this.#probe(nowMs);
    const idleMs = nowMs - (this.idleSinceMs ?? nowMs);
    if (this.#isEnding) {
      if (idleMs >= lingerTimeoutMs) this.destroy();
    } else if (idleMs >= (this.#hasSettings ? clientIdleTimeoutMs : headTimeoutMs)) {
      this.drain();
    } else if (this.#downstream.context.isShuttingDown && this.#hasSettings) {
      this.drain();
    }
  }

  /**
   * Probes a closing session with SETTINGS, which must be acknowledged. In that state Node.js sends
   * no pings, and does not report when nghttp2 stops reading.
   */
  #probe(nowMs: number): void {
    this.#probedAtMs ??= nowMs;
    if (nowMs - this.#probedAtMs < clientIdleTimeoutMs) return;
    this.#probedAtMs = nowMs;
    if (this.#session.pendingSettingsAck) this.destroy();
    else this.#session.settings({});
  }

  get #isEnding(): boolean {
    return this.#session.closed || this.#session.destroyed;
  }

  /** One connection can overload a replica, so streams above a threshold are not pinned. */
  #downstreamForStream(): Http2Downstream {
    const downstream = this.#downstream;
    if (this.#streams.size < pinnedStreamsMax) return downstream;
    return { ...downstream, origin: { ...downstream.origin, pins: undefined } };
  }

  #onStream(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, fields: FieldList): void {
    absorbErrors(stream);
    const { streams: limit } = this.#downstream.context;
    const isExtra = this.#streams.size >= guaranteedStreams;
    if (stream.closed || this.#isRejected || (isExtra && !limit.tryAcquire())) {
      refuseStream(stream);
      this.#onClosed(stream, { hasResponded: false });
      return;
    }
    const request = new ClientStream(
      stream,
      { headers, fields },
      this.#downstreamForStream(),
      this.#floodDetector,
    );
    if (!stream.endAfterHeaders) coalesceSmallFrames(stream, this.#admitSmallFrame);
    const index = this.#streams.add(request);
    stream.once("close", () => {
      if (isExtra) limit.release();
      this.#streams.remove(request, index);
      request.streamClosed();
      this.#onClosed(stream, request);
    });
    if (this.#unstarted.at(-1)?.isClosed) this.#rapidResets += 1;
    // Start after this read, so that a short body goes with its head and reset streams go nowhere.
    if (this.#unstarted.push(request) === 1) setImmediate(this.#startAll);
    this.#floodDetector.recordStreamBurst(this.#unstarted.length, this.#rapidResets);
    this.#rejectIfFlooding();
    // Only this stops Node.js within a read, which may hold thousands more streams. It is safe as
    // long as no stream can be waiting for its trailers.
    if (this.#isRejected && !this.#streams.all().some(({ hasResponded }) => hasResponded))
      this.#session.destroy(undefined, http2().constants.NGHTTP2_ENHANCE_YOUR_CALM);
  }

  readonly #admitSmallFrame = (bytes: number): boolean => {
    this.#floodDetector.recordSmallFrame(bytes);
    this.#rejectIfFlooding();
    return !this.#isRejected;
  };

  readonly #startAll = (): void => {
    this.#rapidResets = 0;
    for (const request of this.#unstarted.splice(0)) request.start();
  };

  #onClosed(stream: ServerHttp2Stream, { hasResponded }: { readonly hasResponded: boolean }): void {
    if (this.#streams.size === 0) this.#markIdle();
    // Up to a window of its body may still be in flight.
    if (!stream.endAfterHeaders) this.#floodDetector.recordPayload(streamWindowBytes);
    if (hasResponded) return;
    this.#floodDetector.recordWastedStream();
    this.#rejectIfFlooding();
  }

  #markIdle(): void {
    this.#idleSinceMs = this.#downstream.context.nowMs();
  }

  #rejectIfFlooding(): void {
    if (!this.#floodDetector.isFlooding || this.#isRejected) return;
    this.#isRejected = true;
    stopReading(this.#socket);
    this.#downstream.context.counters.refusals += 1;
    const code = http2().constants.NGHTTP2_ENHANCE_YOUR_CALM;
    // Destroy on the next turn, for the reason given in `resets.ts`.
    if (!this.#session.destroyed) this.#session.goaway(code);
    setImmediate(() => {
      this.#session.destroy(undefined, code);
      this.#markIdle();
    });
  }
}
