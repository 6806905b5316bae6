// Wraps an exchange for middleware that acts while it runs: authentication, body limits, timeouts
// and compression.

import type { TaskId } from "../../../lib/index.ts";
import { longestTimerMs } from "../../../lib/io/system.ts";
import { ChunkedScanner } from "../../http/chunked.ts";
import { isCompressible, toCompressedHead, withVary } from "../../middleware/compression.ts";
import type { ProxyContext } from "../context.ts";
import type { ForwardedRequest, HttpExchange } from "../http1/http-exchange.ts";
import { formatLocalResponse, type LocalResponse } from "../http1/local-response.ts";
import type { ClientExchange, ExchangeClient, ExchangeFailure } from "../upstream/exchange.ts";
import { Compressor } from "./compressor.ts";
import type { RequestPipeline } from "./request-pipeline.ts";
import { contentTooLarge, gatewayTimeout, maintenanceResponse } from "./responses.ts";

type ExchangeOptions = {
  readonly pipeline: RequestPipeline;
  readonly request: ForwardedRequest;
  /** Set while it is still undecided whether the request may proceed. */
  readonly refusal: Promise<LocalResponse | undefined> | undefined;
  readonly context: ProxyContext;
  readonly client: ExchangeClient;
  readonly createUpstream: (request: ForwardedRequest, client: ExchangeClient) => HttpExchange;
};

/** Acts as the exchange towards the client, and as the client towards the inner exchange. */
export class MiddlewareExchange implements ClientExchange, ExchangeClient {
  readonly #options: ExchangeOptions;
  readonly #client: ExchangeClient;
  readonly #inner: HttpExchange;
  #keepsAlive: boolean;
  #isDone = false;
  #isAborted = false;
  #responseHead: string | undefined;
  #body: ChunkedScanner | undefined;
  #bodyBytes = 0;
  #compressor: Compressor | undefined;
  #responseTimer: NodeJS.Timeout | undefined;
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(options: ExchangeOptions) {
    this.#options = options;
    this.#client = options.client;
    this.#keepsAlive = options.request.keepsAlive && options.request.isComplete;
    const onResponse = (status: number, head: string) => this.#onResponse(status, head);
    this.#inner = options.createUpstream({ ...options.request, onResponse }, this);
  }

  get taskId(): TaskId | undefined {
    return this.#inner.taskId;
  }

  get isSent(): boolean {
    return this.#inner.isSent;
  }

  start(): void {
    const { refusal } = this.#options;
    if (refusal === undefined) this.#send();
    else void refusal.then((response) => (response ? this.#reject(response) : this.#send()));
  }

  write(data: string | Buffer): boolean {
    this.#idleTimer?.refresh();
    this.#count(data);
    if (this.#isDone) return true;
    const { filterTrailers } = this.#options.pipeline.middleware;
    return this.#inner.write(typeof data === "string" ? filterTrailers(data) : data);
  }

  requestSent(): void {
    if (this.#isDone) return;
    this.#inner.requestSent();
    this.#startResponseTimer();
  }

  disableKeepAlive(): void {
    this.#keepsAlive = false;
    this.#inner.disableKeepAlive();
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
    this.#options.pipeline.forwardAuth?.cancel();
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

  exchangeEnded(outcome: { readonly keepsAlive: boolean }): void {
    const end = () => {
      this.#finish();
      this.#client.exchangeEnded(outcome);
    };
    if (this.#compressor === undefined) end();
    else this.#compressor.end(end);
  }

  exchangeFailed(failure: ExchangeFailure): void {
    this.#finish();
    const { options } = this.#options.pipeline.middleware;
    // A 503 here means that the request was held and no replica became ready.
    const showsPage = failure.status === 503 && options.maintenancePage !== undefined;
    if (showsPage) this.#respondLocally(maintenanceResponse(options));
    else this.#client.exchangeFailed(failure);
  }

  #send(): void {
    if (this.#isDone) return;
    this.#idleTimer = this.#startTimer(
      "idle_timeout",
      this.#options.pipeline.middleware.options.idleTimeoutMs,
    );
    if (this.isSent) this.#startResponseTimer();
    const { forwardAuth } = this.#options.pipeline;
    if (forwardAuth !== undefined) this.#inner.addFields(forwardAuth.identityLines);
    this.#inner.start();
  }

  #startResponseTimer(): void {
    if (this.#responseHead !== undefined) return;
    this.#responseTimer = this.#startTimer(
      "timeout",
      this.#options.pipeline.middleware.options.timeoutMs,
    );
  }

  #startTimer(key: string, ms: number | undefined): NodeJS.Timeout | undefined {
    if (ms === undefined) return undefined;
    return setTimeout(() => this.#reject(gatewayTimeout(key, ms)), Math.min(ms, longestTimerMs));
  }

  /** Enforces the limit on a chunked body. A Content-Length was checked up front. */
  #count(data: string | Buffer): void {
    const { head, middleware } = this.#options.pipeline;
    const { maxBodyBytes } = middleware.options;
    if (maxBodyBytes === undefined || !head.isChunked) return;
    const bytes = typeof data === "string" ? Buffer.from(data, "latin1") : data;
    this.#body ??= new ChunkedScanner();
    this.#body.scan(bytes, 0, bytes.length, (start, end) => {
      this.#bodyBytes += end - start;
    });
    if (this.#bodyBytes > maxBodyBytes) this.#reject(contentTooLarge(maxBodyBytes));
  }

  #onResponse(status: number, original: string): string {
    const { pipeline } = this.#options;
    clearTimeout(this.#responseTimer);
    const head = pipeline.processResponseHead(original);
    const varies = pipeline.middleware.options.compresses && isCompressible(status, head);
    this.#responseHead = varies ? this.#compress(withVary(head)) : head;
    return this.#responseHead;
  }

  #compress(head: string): string {
    const { coding } = this.#options.pipeline;
    const { compressors } = this.#options.context.middleware;
    if (coding === undefined || !compressors.tryAcquire()) return head;
    const framing = { isChunked: /^transfer-encoding:/im.test(head) };
    this.#compressor = new Compressor(coding, framing, {
      respond: (data) => this.#client.respond(data),
      onDrain: () => this.#inner.clientDrained(),
      onError: () =>
        this.#reject({
          status: 502,
          message: "Failed to compress the response. Retry without Accept-Encoding.",
        }),
      onClose: () => compressors.release(),
    });
    return toCompressedHead(head, coding);
  }

  #reject(response: LocalResponse): void {
    if (this.#isDone) return;
    this.#finish();
    this.#inner.abort(response.status);
    // The client may be in the middle of a write.
    queueMicrotask(() => this.#isAborted || this.#respondLocally(response));
  }

  /** Sends a local response, or aborts the replica's response if it has started. */
  #respondLocally(response: LocalResponse): void {
    if (this.#responseHead !== undefined) {
      const endsAtClose = !/^(?:content-length|transfer-encoding|upgrade):/im.test(
        this.#responseHead,
      );
      this.#client.exchangeFailed({
        hasResponded: true,
        endsAtClose,
        message: response.message ?? "",
      });
      return;
    }
    const { pipeline, request, context } = this.#options;
    const keepsAlive = this.#keepsAlive;
    if (response.status === 504 && response.deniedBy === undefined)
      context.failures.record(`${pipeline.head.host}: ${response.message}`, context.nowMs());
    if (response.status >= 400) context.counters.refusals += 1;
    if (response.deniedBy) this.#client.denied?.(response.deniedBy);
    this.#client.respond(
      formatLocalResponse(pipeline.decorate(response), { ...request, keepsAlive }),
    );
    this.#client.exchangeEnded({ keepsAlive });
  }

  #finish(): void {
    this.#isDone = true;
    clearTimeout(this.#responseTimer);
    clearTimeout(this.#idleTimer);
    this.#idleTimer = undefined;
    this.#compressor?.destroy();
  }
}
