// Serves one HTTP/2 stream by translating it to HTTP/1 and dispatching it like any other request.

import { randomBytes } from "node:crypto";
import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import { parseRequestHead, type RequestHead } from "../../http/http-head.ts";
import { type FieldList, isGrpcType } from "../../http/http2-fields.ts";
import type { Http2FloodDetector } from "../../http/http2-flood-detector.ts";
import { formatRequestHead } from "../../http/http2-request.ts";
import { type Downstream, dispatchRequest } from "../http1/dispatch.ts";
import {
  bodyStallTimeoutMs,
  lingerTimeoutMs,
  singleWriteMaxBytes,
  slowReaderTimeoutMs,
} from "../limits.ts";
import type { ClientExchange, ExchangeClient, ExchangeFailure } from "../upstream/exchange.ts";
import { encodeChunk, encodeLastChunk } from "./bodies.ts";
import { abortStream, closeStream } from "./resets.ts";
import { type StreamKind, StreamResponse } from "./stream-response.ts";

const makeSocketKey = () => randomBytes(16).toString("base64");

export type Http2Downstream = Downstream & {
  /**
   * Browsers coalesce all hosts of a certificate onto one connection, even those served elsewhere.
   */
  readonly isMisdirected?: ((host: string) => boolean) | undefined;
};

function classifyStream(headers: IncomingHttpHeaders): StreamKind {
  if (headers[":protocol"] === "websocket") return "websocket";
  return isGrpcType(headers["content-type"]) ? "grpc" : "plain";
}

export class ClientStream implements ExchangeClient {
  readonly isHttp2 = true;
  readonly #stream: ServerHttp2Stream;
  readonly #downstream: Http2Downstream;
  readonly #floodDetector: Http2FloodDetector;
  readonly #kind: StreamKind;
  readonly #head: string;
  readonly #response: StreamResponse;
  #exchange: ClientExchange | undefined;
  #trailers: FieldList = [];
  /** How further client data is forwarded. Undefined if it is not. */
  #input: "length" | "chunked" | "tunnel" | undefined;
  #isReading = false;
  /** When `checkDeadline` first found the stream waiting for the client. */
  #stalledSinceMs: number | undefined;

  constructor(
    stream: ServerHttp2Stream,
    { headers, fields }: { readonly headers: IncomingHttpHeaders; readonly fields: FieldList },
    downstream: Http2Downstream,
    floodDetector: Http2FloodDetector,
  ) {
    const hasBody = !stream.endAfterHeaders;
    this.#stream = stream;
    this.#downstream = downstream;
    this.#floodDetector = floodDetector;
    this.#kind = classifyStream(headers);
    this.#head = formatRequestHead({ headers, fields, hasBody, makeSocketKey });
    this.#response = new StreamResponse(stream, this.#kind);
    floodDetector.recordPayload(this.#head.length);
    stream.on("drain", this.#onDrain);
    if (!hasBody) return;
    stream.once("trailers", (_headers, _flags, trailers: FieldList = []) => {
      this.#trailers = trailers;
    });
    // After a NO_ERROR reset, Node.js keeps the stream until its body has been read.
    stream.once("aborted", () => abortStream(stream));
  }

  get hasResponded(): boolean {
    return this.#response.hasBegun;
  }

  get isClosed(): boolean {
    return this.#stream.closed;
  }

  get heldBytes(): number {
    return this.#stream.readableLength;
  }

  start(): void {
    if (this.#stream.closed || this.#floodDetector.isFlooding) return;
    const bytes = Buffer.from(this.#head, "latin1");
    const head = parseRequestHead(bytes, 0, bytes.length);
    if (head.kind === "malformed") this.#refuse(head.status);
    else if (head.kind === "incomplete" || head.end < bytes.length) this.#refuse(400);
    else if (this.#downstream.isMisdirected?.(head.host)) this.#refuse(421);
    else this.#dispatch(head, bytes);
  }

  /**
   * Aborts the exchange, and detaches from the stream. Node.js keeps streams in a `Map`, so a closed
   * one survives until a major GC (see `Slab`), and scavenges copy all that it still refers to.
   */
  streamClosed(): void {
    this.#stream.off("drain", this.#onDrain);
    this.#abort();
  }

  checkDeadline(nowMs: number): void {
    const stream = this.#stream;
    const timeoutMs = this.#stallTimeoutMs();
    this.#stalledSinceMs = timeoutMs === undefined ? undefined : (this.#stalledSinceMs ?? nowMs);
    if (timeoutMs === undefined || nowMs - (this.#stalledSinceMs ?? nowMs) < timeoutMs) return;
    this.#abort(408);
    if (!this.hasResponded)
      this.#refuse(408, "Timed out waiting for the request body. Send the request again.");
    else if (stream.state.localClose) closeStream(stream);
    else abortStream(stream);
  }

  respond(data: string | Buffer): boolean {
    this.#floodDetector.recordPayload(data.length);
    if (this.#stream.writableLength === 0) this.#stalledSinceMs = undefined;
    return this.#response.write(data);
  }

  upstreamReady(): void {
    if (this.#input !== undefined) this.#read();
  }

  upstreamDrained(): void {
    if (this.#isReading) this.#stream.resume();
  }

  upgraded(): void {
    this.#input = "tunnel";
    this.#read();
  }

  tunnelEnded(): void {
    this.#response.end();
  }

  exchangeEnded(): void {
    this.#response.end();
    this.#discardInput();
  }

  exchangeFailed({ message, status = 502, fields }: ExchangeFailure): void {
    // Every tunnel ends this way.
    if (this.#kind === "websocket" && this.#isReading) this.exchangeEnded();
    else this.#refuse(status, message, fields);
  }

  readonly #onDrain = (): void => {
    this.#stalledSinceMs = undefined;
    this.#exchange?.clientDrained();
  };

  #abort(status?: number): void {
    const exchange = this.#exchange;
    this.#exchange = undefined;
    exchange?.abort(status);
  }

  #dispatch(head: RequestHead, headBytes: Buffer): void {
    const stream = this.#stream;
    const { contentLength } = head;
    const isBuffered =
      contentLength > 0 &&
      contentLength <= singleWriteMaxBytes &&
      stream.readableLength === contentLength;
    const body: Buffer | undefined = isBuffered ? stream.read(contentLength) : undefined;
    const bytes = body === undefined ? headBytes : Buffer.concat([headBytes, body]);
    const exchange = dispatchRequest(head, bytes, this.#downstreamForRequest(), this);
    this.#exchange = exchange;
    if (exchange.isSent) {
      this.#floodDetector.recordPayload(body?.length ?? 0);
    } else {
      this.#input = head.isChunked ? "chunked" : "length";
      if (body !== undefined) stream.unshift(body);
    }
    exchange.start();
  }

  /** A gRPC channel is one long-lived connection, so its calls are balanced individually. */
  #downstreamForRequest(): Downstream {
    const downstream = this.#downstream;
    if (this.#kind !== "grpc") return downstream;
    return { ...downstream, origin: { ...downstream.origin, isGrpc: true, pins: undefined } };
  }

  #read(): void {
    if (!this.#isReading) {
      this.#isReading = true;
      this.#stream.on("data", (data: Buffer) => this.#onData(data)).on("end", () => this.#onEnd());
      // An empty body ends without being read.
      if (this.#stream.readableEnded) this.#onEnd();
    }
    this.#stream.resume();
  }

  #onData(data: Buffer): void {
    this.#floodDetector.recordPayload(data.length);
    if (this.#exchange === undefined) return;
    if (this.#stream.writableLength === 0) this.#stalledSinceMs = undefined;
    if (!this.#exchange.write(this.#input === "chunked" ? encodeChunk(data) : data))
      this.#stream.pause();
  }

  #onEnd(): void {
    const input = this.#input;
    this.#input = undefined;
    // Node.js also emits `end` on a stream that was reset.
    if (this.#stream.closed && input !== "tunnel") return;
    if (input === "chunked") this.#exchange?.write(encodeLastChunk(this.#trailers));
    if (input === "tunnel") this.#exchange?.endTunnel();
    else this.#exchange?.requestSent();
  }

  /** Returns how long the client may stall, or undefined if the stream is not waiting for it. */
  #stallTimeoutMs(): number | undefined {
    const stream = this.#stream;
    if (stream.writableLength > 0) return slowReaderTimeoutMs;
    // Trailers wait for the client's flow control window, like data.
    if (this.#exchange === undefined)
      return stream.state.localClose ? lingerTimeoutMs : slowReaderTimeoutMs;
    // gRPC calls and WebSockets may be idle for hours.
    const isUploading = this.#kind === "plain" && this.#input !== undefined && !this.hasResponded;
    return isUploading && stream.readableFlowing ? bodyStallTimeoutMs : undefined;
  }

  #refuse(status: number, message?: string, fields?: string): void {
    if (!this.hasResponded) this.#downstream.context.counters.refusals += 1;
    this.#response.fail(status, message, fields);
    this.#discardInput();
  }

  #discardInput(): void {
    this.#exchange = undefined;
    this.#stalledSinceMs = undefined;
    if (!this.#stream.endAfterHeaders) this.#read();
  }
}
