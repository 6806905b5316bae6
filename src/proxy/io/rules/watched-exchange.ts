// Wraps an exchange for middleware that acts while it runs: authentication, body limits, timeouts
// and compression.

import { longestTimerMs } from "../../../lib/io/system.ts";
import { ChunkedScanner } from "../../http/chunked.ts";
import { compressedHead, isCompressible, withVary } from "../../rules/compression.ts";
import type { ProxyContext } from "../context.ts";
import { type OwnAnswer, ownAnswerText } from "../http1/answers.ts";
import type { ForwardedRequest } from "../http1/http-exchange.ts";
import type { ClientExchange, ExchangeClient, ExchangeFailure } from "../upstream/exchange.ts";
import { Compressor } from "./compressor.ts";
import { maintenance, tooLarge, tooLate } from "./own-answers.ts";
import type { RuledRequest } from "./ruled-request.ts";

type Parts = {
  readonly ruled: RuledRequest;
  readonly request: ForwardedRequest;
  /** Set while it is still undecided whether the request may proceed. */
  readonly refusal: Promise<OwnAnswer | undefined> | undefined;
  readonly context: ProxyContext;
  readonly client: ExchangeClient;
  readonly toReplica: (request: ForwardedRequest, client: ExchangeClient) => ClientExchange;
};

/** Acts as the exchange towards the client, and as the client towards the inner exchange. */
export class WatchedExchange implements ClientExchange, ExchangeClient {
  readonly #parts: Parts;
  readonly #client: ExchangeClient;
  readonly #inner: ClientExchange;
  #keepsAlive: boolean;
  #isOver = false;
  #isAborted = false;
  #answerHead: string | undefined;
  #body: ChunkedScanner | undefined;
  #bodyBytes = 0;
  #compressor: Compressor | undefined;
  #answerTimer: NodeJS.Timeout | undefined;
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#client = parts.client;
    this.#keepsAlive = parts.request.keepsAlive && parts.request.isWhole;
    const onAnswer = (status: number, head: string) => this.#onAnswer(status, head);
    this.#inner = parts.toReplica({ ...parts.request, onAnswer }, this);
  }

  get isSent(): boolean {
    return this.#inner.isSent;
  }

  start(): void {
    const { refusal } = this.#parts;
    if (refusal === undefined) this.#send();
    else void refusal.then((answer) => (answer ? this.#giveUp(answer) : this.#send()));
  }

  write(data: string | Buffer): boolean {
    this.#idleTimer?.refresh();
    this.#count(data);
    return this.#isOver || this.#inner.write(data);
  }

  requestSent(): void {
    if (this.#isOver) return;
    this.#inner.requestSent();
    this.#awaitAnswer();
  }

  endsConnection(): void {
    this.#keepsAlive = false;
    this.#inner.endsConnection();
  }

  clientDrained(): void {
    this.#idleTimer?.refresh();
    if (this.#compressor === undefined) this.#inner.clientDrained();
    else this.#compressor.resume();
  }

  endTunnel(): void {
    this.#inner.endTunnel();
  }

  abort(status?: number): void {
    this.#isAborted = true;
    this.#finish();
    this.#inner.abort(status);
  }

  respond(data: string | Buffer): boolean {
    this.#idleTimer?.refresh();
    return this.#compressor?.write(data) ?? this.#client.respond(data);
  }

  upstreamReady(): void {
    this.#client.upstreamReady();
  }

  upstreamDrained(): void {
    this.#client.upstreamDrained();
  }

  upgraded(): void {
    this.#client.upgraded();
  }

  tunnelEnded(): void {
    this.#client.tunnelEnded();
  }

  exchangeEnded(how: { readonly keepsAlive: boolean }): void {
    const end = () => {
      this.#finish();
      this.#client.exchangeEnded(how);
    };
    if (this.#compressor === undefined) end();
    else this.#compressor.end(end);
  }

  exchangeFailed(failure: ExchangeFailure): void {
    this.#finish();
    const { options } = this.#parts.ruled.rules;
    // A 503 here means that the request was held and no replica became ready.
    const showsPage = failure.status === 503 && options.maintenancePage !== undefined;
    if (showsPage) this.#tell(maintenance(options));
    else this.#client.exchangeFailed(failure);
  }

  #send(): void {
    if (this.#isOver) return;
    this.#idleTimer = this.#timer("idle_timeout", this.#parts.ruled.rules.options.idleTimeoutMs);
    if (this.isSent) this.#awaitAnswer();
    this.#inner.start();
  }

  #awaitAnswer(): void {
    if (this.#answerHead !== undefined) return;
    this.#answerTimer = this.#timer("timeout", this.#parts.ruled.rules.options.timeoutMs);
  }

  #timer(key: string, ms: number | undefined): NodeJS.Timeout | undefined {
    if (ms === undefined) return undefined;
    return setTimeout(() => this.#giveUp(tooLate(key, ms)), Math.min(ms, longestTimerMs));
  }

  /** Enforces the limit on a chunked body. A Content-Length was checked up front. */
  #count(data: string | Buffer): void {
    const { head, rules } = this.#parts.ruled;
    const { maxBodyBytes } = rules.options;
    if (maxBodyBytes === undefined || !head.isChunked) return;
    const bytes = typeof data === "string" ? Buffer.from(data, "latin1") : data;
    this.#body ??= new ChunkedScanner();
    this.#body.scan(bytes, 0, bytes.length, (start, end) => {
      this.#bodyBytes += end - start;
    });
    if (this.#bodyBytes > maxBodyBytes) this.#giveUp(tooLarge(maxBodyBytes));
  }

  #onAnswer(status: number, given: string): string {
    const { ruled } = this.#parts;
    clearTimeout(this.#answerTimer);
    const head = ruled.answerHead(given);
    const varies = ruled.rules.options.compresses && isCompressible(status, head);
    this.#answerHead = varies ? this.#compress(withVary(head)) : head;
    return this.#answerHead;
  }

  #compress(head: string): string {
    const { coding } = this.#parts.ruled;
    const { compressors } = this.#parts.context.gate;
    if (coding === undefined || !compressors.enter()) return head;
    const framing = { isChunked: /^transfer-encoding:/im.test(head) };
    this.#compressor = new Compressor(coding, framing, {
      respond: (data) => this.#client.respond(data),
      onDrain: () => this.#inner.clientDrained(),
      onError: () => this.#giveUp({ status: 502, message: "Failed to compress the response." }),
      onClose: () => compressors.leave(),
    });
    return compressedHead(head, coding);
  }

  #giveUp(answer: OwnAnswer): void {
    if (this.#isOver) return;
    this.#finish();
    this.#inner.abort(answer.status);
    // The client may be in the middle of a write.
    queueMicrotask(() => this.#isAborted || this.#tell(answer));
  }

  /** Sends a local response, or aborts the replica's response if it has started. */
  #tell(answer: OwnAnswer): void {
    if (this.#answerHead !== undefined) {
      const endsAtClose = !/^(?:content-length|transfer-encoding|upgrade):/im.test(
        this.#answerHead,
      );
      this.#client.exchangeFailed({
        hasAnswered: true,
        endsAtClose,
        message: answer.message ?? "",
      });
      return;
    }
    const { ruled, request, context } = this.#parts;
    const keepsAlive = this.#keepsAlive;
    if (answer.status === 504)
      context.failures.note(`${ruled.head.host}: ${answer.message}`, context.nowMs());
    if (answer.status >= 400) context.counters.refusals += 1;
    this.#client.respond(ownAnswerText(ruled.own(answer), { ...request, keepsAlive }));
    this.#client.exchangeEnded({ keepsAlive });
  }

  #finish(): void {
    this.#isOver = true;
    clearTimeout(this.#answerTimer);
    clearTimeout(this.#idleTimer);
    this.#idleTimer = undefined;
    this.#compressor?.destroy();
  }
}
