import type { Socket } from "node:net";
import { isKeptAlive, parseRequestHead, type RequestHead } from "../../http/http-head.ts";
import { clientIdleTimeoutMs, slowReaderTimeoutMs } from "../limits.ts";
import type { ServedConnection } from "../listeners/tcp-listener.ts";
import { ClientWire } from "../sockets/client-wire.ts";
import { endWhenSilent } from "../sockets/end-when-silent.ts";
import { noBytes } from "../sockets/wire.ts";
import type { ClientExchange, ExchangeClient, ExchangeFailure } from "../upstream/exchange.ts";
import { answerText } from "./answers.ts";
import { type Phase, patienceOf } from "./client-patience.ts";
import { type Arrival, dispatch } from "./dispatch.ts";
import { RequestBody, sendLent } from "./request-body.ts";

/** Serves a client's HTTP/1 connection: parses one request at a time and dispatches it. */
export class ClientConnection implements ExchangeClient, ServedConnection {
  readonly #socket: Socket;
  readonly #wire: ClientWire;
  readonly #arrival: Arrival;
  #phase: Phase = "new";
  #exchange: ClientExchange | undefined;
  #body: RequestBody | undefined;
  /** The client declared that nothing follows this head. */
  #isLastHead = false;
  #isDraining = false;
  /** When the current phase began or last made progress. */
  #sinceMs: number;

  constructor(socket: Socket, arrival: Arrival) {
    this.#socket = socket;
    this.#wire = new ClientWire(socket);
    this.#arrival = arrival;
    this.#sinceMs = arrival.context.nowMs();
    socket.on("drain", () => this.#onDrain());
    socket.on("end", () => this.#onEnd());
    socket.on("close", () => this.#onClose());
  }

  /** Starts reading. `first` holds bytes that were already read from the socket. */
  start(first?: Buffer): void {
    this.#wire.read(this);
    if (first !== undefined) this.onData(first);
  }

  get idleSinceMs(): number | undefined {
    const isIdle = this.#exchange === undefined && this.#wire.isFlushed;
    return isIdle ? this.#sinceMs : undefined;
  }

  drain(): void {
    this.#wire.deliver();
    this.#isDraining = true;
    this.#exchange?.endsConnection();
    if (this.#phase === "new" || this.#phase === "idle") this.#close();
  }

  drainSoon(): void {
    if (this.#phase === "tunnel") endWhenSilent(this.#socket);
    else this.drain();
  }

  destroy(): void {
    this.#wire.destroy();
  }

  checkDeadline(nowMs: number): void {
    const waitedMs = nowMs - this.#sinceMs;
    if (this.#socket.writableLength > 0) {
      if (waitedMs >= slowReaderTimeoutMs) this.#wire.reset();
      return;
    }
    if (this.#phase === "response" && this.#wire.hasLeft(waitedMs)) this.#wire.reset();
    const { ms, refusal } = patienceOf(this.#phase, this.#body);
    if (waitedMs < ms) return;
    if (refusal?.status === 504) this.#arrival.context.failures.note(refusal.message, nowMs);
    if (refusal === undefined) this.destroy();
    else this.#refuse(refusal.status, refusal.message);
  }

  respond(data: string | Buffer): boolean {
    return typeof data === "string"
      ? this.respondLent(data, noBytes, "")
      : this.respondLent("", data, "");
  }

  respondLent(before: string, lent: Buffer, after: string): boolean {
    if (this.#body !== undefined) this.#body.awaitsContinue = false;
    this.#gotOn();
    return this.#wire.answer(before, lent, after);
  }

  upstreamReady(): void {
    if (this.#body === undefined) return;
    this.#body.waitsFor = "client";
    this.#readOn();
  }

  upstreamDrained(): void {
    if (this.#phase === "tunnel") this.#wire.resume();
    else if (this.#body?.waitsFor === "replica") this.upstreamReady();
  }

  upgraded(): void {
    this.#enter("tunnel");
    this.#socket.setKeepAlive(true, clientIdleTimeoutMs);
    this.#readOn();
  }

  tunnelEnded(): void {
    this.#wire.end();
  }

  exchangeEnded({ keepsAlive }: { readonly keepsAlive: boolean }): void {
    this.#exchange = undefined;
    this.#wire.answerEnded();
    if (!keepsAlive) this.#close();
    else if (this.#wire.needsDrain) this.#enter("queued");
    else if (this.#wire.isHolding) {
      this.#enter("queued");
      // Yield, so that pipelined requests do not starve other clients.
      setImmediate(() => this.#awaitRequest());
    } else this.#awaitRequest();
  }

  exchangeFailed({
    hasAnswered,
    endsAtClose,
    message,
    status = 502,
    fields,
  }: ExchangeFailure): void {
    this.#exchange = undefined;
    // A truncated response must not look complete.
    if (endsAtClose) this.#wire.reset();
    else if (hasAnswered) this.#close();
    else this.#refuse(status, message, fields);
  }

  onData(lent: Buffer): void {
    switch (this.#phase) {
      case "new":
      case "idle":
      case "last":
      case "head":
        this.#readHead(this.#wire.take(lent));
        break;
      case "body":
      case "response":
      case "queued":
        if (this.#body?.waitsFor === "client") this.#readBody(this.#body, lent);
        else this.#wire.hold(lent);
        break;
      case "tunnel":
        if (this.#exchange && !sendLent(this.#exchange, lent)) this.#wire.pause();
        break;
      case "closing":
        if (this.#socket.writableFinished) this.#gotOn();
        break;
    }
  }

  #enter(phase: Phase): void {
    this.#phase = phase;
    this.#body = undefined;
  }

  #gotOn(): void {
    this.#sinceMs = this.#arrival.context.nowMs();
  }

  #awaitRequest(): void {
    // The client got no `Connection: close` and may be sending a request. That one will get it.
    this.#enter(this.#isDraining ? "last" : "idle");
    if (!this.#wire.isDestroyed) this.#readOn();
  }

  /** Resumes reading, starting with buffered input and a pending EOF. */
  #readOn(): void {
    this.#gotOn();
    this.#wire.resume();
    if (this.#wire.isHolding) this.onData(this.#wire.take());
    if (this.#wire.hasInputEnded) this.#readEnd();
  }

  #readHead(bytes: Buffer): void {
    // Some clients send an extra CRLF after a body (RFC 9112 §2.2).
    const start = bytes[0] === 13 && bytes[1] === 10 ? 2 : 0;
    const head = parseRequestHead(bytes, start, bytes.length);
    if (head.kind === "request") this.#startRequest(head, bytes);
    else if (head.kind === "malformed") this.#refuse(head.status);
    else {
      if (this.#phase !== "head") this.#gotOn();
      this.#enter("head");
      this.#wire.hold(bytes);
    }
  }

  #startRequest(head: RequestHead, bytes: Buffer): void {
    const exchange = dispatch(head, bytes, this.#arrival, this);
    if (this.#isDraining || this.#arrival.context.isRetired) exchange.endsConnection();
    const isWhole = exchange.isSent;
    const restStart = isWhole ? head.end + Math.max(0, head.contentLength) : head.end;
    if (restStart < bytes.length) this.#wire.hold(bytes.subarray(restStart));
    this.#exchange = exchange;
    this.#isLastHead = isWhole && head.contentLength < 0 && !isKeptAlive(head);
    this.#enter(isWhole ? "response" : "body");
    if (!isWhole) this.#body = new RequestBody(head, exchange);
    exchange.start();
  }

  #readBody(body: RequestBody, lent: Buffer): void {
    this.#gotOn();
    const end = body.pass(lent);
    // Forwarding these bytes may have ended the exchange.
    if (this.#body !== body) return;
    if (end === "broken") this.#refuse(400, "The request's chunked body is malformed.");
    else if (end !== "open") {
      this.#enter("response");
      if (end < lent.length) this.#wire.hold(lent.subarray(end));
      this.#exchange?.requestSent();
    } else if (body.waitsFor === "replica") this.#wire.pause();
  }

  #onDrain(): void {
    this.#gotOn();
    if (this.#phase === "queued") this.#awaitRequest();
    else this.#exchange?.clientDrained();
  }

  #onClose(): void {
    this.#wire.deliver();
    this.#exchange?.abort();
  }

  #onEnd(): void {
    this.#wire.deliver();
    this.#wire.inputEnded();
    this.#readEnd();
  }

  #readEnd(): void {
    const phase = this.#phase;
    if (phase === "tunnel") this.#exchange?.endTunnel();
    else if (phase === "body") {
      // Buffered input may still complete the body.
      if (!this.#wire.isHolding) this.destroy();
    } else if (phase !== "response" && phase !== "queued" && phase !== "closing") this.#close();
  }

  /**
   * Sends an error response, or resets the connection if a response has started. Then closes it.
   */
  #refuse(status: number, message?: string, fields?: string): void {
    this.#arrival.context.counters.refusals += 1;
    this.#exchange?.abort(status);
    this.#exchange = undefined;
    if (this.#wire.hasAnswered) this.#wire.reset();
    else if (this.#socket.writable) this.respond(answerText(status, message, fields));
    this.#close();
  }

  /**
   * Closes the connection, lingering if more input may come. Closing with unread input would send a
   * reset, which could destroy the response in transit.
   */
  #close(): void {
    const isAllRead =
      this.#wire.take().length === 0 && this.#isLastHead && this.#phase === "response";
    this.#enter("closing");
    this.#gotOn();
    if (!isAllRead || this.#arrival.origin.isTls) this.#linger();
    else this.#wire.afterFlush(() => (this.#wire.isFlushed ? this.destroy() : this.#linger()));
  }

  #linger(): void {
    this.#wire.end(() => this.#gotOn());
    this.#wire.resume();
  }
}
