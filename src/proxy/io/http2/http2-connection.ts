// Serves a client's HTTP/2 connection: stream limits, flood protection, timeouts and draining.

import type { IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from "node:http2";
import type { Socket } from "node:net";
import { requestHeadMaxBytes } from "../../http/http-head.ts";
import { Conduct, vainBurst, vainPerSecond } from "../../http/http2-conduct.ts";
import type { FieldList } from "../../http/http2-fields.ts";
import { Roster } from "../../roster.ts";
import {
  clientIdleTimeoutMs,
  fairStreams,
  headTimeoutMs,
  lingerTimeoutMs,
  stayingStreamsMax,
  streamsPerSessionMax,
  streamWindowBytes,
} from "../limits.ts";
import type { ServedConnection } from "../listeners/tcp-listener.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";
import { stopReading } from "../sockets/direct-io.ts";
import { ClientStream, type Http2Arrival } from "./client-stream.ts";
import { refuse } from "./resets.ts";
import { http2, sessionOptions, setUp } from "./sessions.ts";
import { gatherSmallFrames } from "./small-frames.ts";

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
  streamResetBurst: 100 * vainBurst,
  streamResetRate: 100 * vainPerSecond,
};

/** Manages the session's limits and lifetime. nghttp2 handles the frames. */
export class Http2Connection implements ServedConnection {
  readonly #socket: Socket;
  readonly #session: ServerHttp2Session;
  readonly #arrival: Http2Arrival;
  readonly #conduct: Conduct;
  readonly #streams = new Roster<ClientStream>();
  readonly #unstarted: ClientStream[] = [];
  /** The number of unstarted streams that were reset before the next one arrived. */
  #stillborn = 0;
  #restsSinceMs: number;
  #hasGreeted = false;
  #isSentAway = false;
  #askedAtMs: number | undefined;

  constructor(socket: Socket, arrival: Http2Arrival) {
    const nowMs = arrival.context.nowMs();
    this.#socket = socket.setKeepAlive(true, clientIdleTimeoutMs);
    this.#arrival = arrival;
    this.#conduct = new Conduct(nowMs);
    this.#restsSinceMs = nowMs;
    this.#judgeFirstRead();
    const session = http2().performServerHandshake(socket, options);
    this.#session = session;
    setUp(session, socket);
    session.on("stream", (stream, named, _flags, fields) => this.#onStream(stream, named, fields));
    session.on("remoteSettings", () => {
      this.#hasGreeted = true;
      this.#conduct.settingsChanged();
      this.#endFlood();
    });
    this.#endFlood();
  }

  /** Checks buffered input first: Node.js processes all of it before emitting any stream. */
  #judgeFirstRead(): void {
    const socket = this.#socket;
    if (socket.readableLength === 0) return;
    const first: Buffer = socket.read(socket.readableLength);
    this.#conduct.began(first);
    if (!this.#conduct.isFlooding) socket.unshift(first);
  }

  get idleSinceMs(): number | undefined {
    return this.#streams.size === 0 ? this.#restsSinceMs : undefined;
  }

  /**
   * Sends GOAWAY, which names the last accepted stream. The client retries later ones elsewhere.
   */
  drain(): void {
    this.#session.close();
    this.#rest();
  }

  drainSoon(): void {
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
    this.#conduct.look(nowMs, { readBytes: this.#socket.bytesRead, heldBytes });
    this.#endFlood();
    if (this.#session.closed && !this.#session.destroyed) this.#askForWord(nowMs);
    const idleMs = nowMs - (this.idleSinceMs ?? nowMs);
    if (this.#isEnding) {
      if (idleMs >= lingerTimeoutMs) this.destroy();
    } else if (idleMs >= (this.#hasGreeted ? clientIdleTimeoutMs : headTimeoutMs)) {
      this.drain();
    }
  }

  /**
   * Probes a closing session with SETTINGS, which must be acknowledged. In that state Node.js sends
   * no pings, and does not report when nghttp2 stops reading.
   */
  #askForWord(nowMs: number): void {
    this.#askedAtMs ??= nowMs;
    if (nowMs - this.#askedAtMs < clientIdleTimeoutMs) return;
    this.#askedAtMs = nowMs;
    if (this.#session.pendingSettingsAck) this.destroy();
    else this.#session.settings({});
  }

  get #isEnding(): boolean {
    return this.#session.closed || this.#session.destroyed;
  }

  /** One connection can overload a replica, so streams above a threshold are not pinned. */
  #nextArrival(): Http2Arrival {
    const arrival = this.#arrival;
    if (this.#streams.size < stayingStreamsMax) return arrival;
    return { ...arrival, origin: { ...arrival.origin, stays: undefined } };
  }

  #onStream(stream: ServerHttp2Stream, named: IncomingHttpHeaders, fields: FieldList): void {
    absorbErrors(stream);
    const { streams: limit } = this.#arrival.context;
    const isExtra = this.#streams.size >= fairStreams;
    if (stream.closed || this.#isSentAway || (isExtra && !limit.enter())) {
      refuse(stream);
      this.#onClosed(stream, { hasAnswered: false });
      return;
    }
    const request = new ClientStream(stream, { named, fields }, this.#nextArrival(), this.#conduct);
    if (!stream.endAfterHeaders) gatherSmallFrames(stream, this.#admitSmallFrame);
    const place = this.#streams.add(request);
    stream.on("close", () => {
      if (isExtra) limit.leave();
      this.#streams.remove(request, place);
      request.abort();
      this.#onClosed(stream, request);
    });
    if (this.#unstarted.at(-1)?.isClosed) this.#stillborn += 1;
    // Start after this read, so that a short body goes with its head and reset streams go nowhere.
    if (this.#unstarted.push(request) === 1) setImmediate(this.#startAll);
    this.#conduct.streamsCameAtOnce(this.#unstarted.length, this.#stillborn);
    this.#endFlood();
    // Only this stops Node.js within a read, which may hold thousands more streams. It is safe as
    // long as no stream can be waiting for its trailers.
    if (this.#isSentAway && !this.#streams.all().some(({ hasAnswered }) => hasAnswered))
      this.#session.destroy(undefined, http2().constants.NGHTTP2_ENHANCE_YOUR_CALM);
  }

  readonly #admitSmallFrame = (bytes: number): boolean => {
    this.#conduct.smallFrameCame(bytes);
    this.#endFlood();
    return !this.#isSentAway;
  };

  readonly #startAll = (): void => {
    this.#stillborn = 0;
    for (const request of this.#unstarted.splice(0)) request.start();
  };

  #onClosed(stream: ServerHttp2Stream, { hasAnswered }: { readonly hasAnswered: boolean }): void {
    if (this.#streams.size === 0) this.#rest();
    // Up to a window of its body may still be in flight.
    if (!stream.endAfterHeaders) this.#conduct.carried(streamWindowBytes);
    if (hasAnswered) return;
    this.#conduct.streamWasVain();
    this.#endFlood();
  }

  #rest(): void {
    this.#restsSinceMs = this.#arrival.context.nowMs();
  }

  #endFlood(): void {
    if (!this.#conduct.isFlooding || this.#isSentAway) return;
    this.#isSentAway = true;
    stopReading(this.#socket);
    this.#arrival.context.counters.refusals += 1;
    const code = http2().constants.NGHTTP2_ENHANCE_YOUR_CALM;
    // Destroy on the next turn, for the reason given in `resets.ts`.
    if (!this.#session.destroyed) this.#session.goaway(code);
    setImmediate(() => {
      this.#session.destroy(undefined, code);
      this.#rest();
    });
  }
}
