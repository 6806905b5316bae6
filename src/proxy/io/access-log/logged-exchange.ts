// Observes an exchange from the client's side, where the responses of middleware are visible too.

import { performance } from "node:perf_hooks";
import type { AccessEntry } from "../../../model/spec/network/access-entry.ts";
import type { Restriction } from "../../../model/spec/network/restrictions.ts";
import type { RequestHead } from "../../http/http-head.ts";
import { stripQuery } from "../../http/url-path.ts";
import type { ClientOrigin } from "../http1/origin.ts";
import { sendBorrowed } from "../http1/request-body.ts";
import { respondWithBorrowed } from "../http1/response-body.ts";
import {
  type ClientExchange,
  clientClosedStatus,
  type ExchangeClient,
  type ExchangeFailure,
} from "../upstream/exchange.ts";

export type LoggedRequest = {
  readonly route: string;
  readonly head: RequestHead;
  readonly origin: ClientOrigin;
  readonly client: ExchangeClient;
};

const hostMaxLength = 260;
const pathMaxLength = 1_024;

/** Passes every call on unchanged, and logs one entry when the exchange ends. */
export class LoggedExchange implements ClientExchange, ExchangeClient {
  readonly #request: LoggedRequest;
  readonly #client: ExchangeClient;
  readonly #inner: ClientExchange;
  readonly #log: (entry: AccessEntry) => void;
  readonly #startMs = performance.now();
  /** Set once the final response head has been sent. */
  #status: number | undefined;
  #bytes = 0;
  #deniedBy: Restriction | undefined;
  #isLogged = false;

  constructor(
    request: LoggedRequest,
    dispatch: (client: ExchangeClient) => ClientExchange,
    log: (entry: AccessEntry) => void,
  ) {
    this.#request = request;
    this.#client = request.client;
    this.#log = log;
    this.#inner = dispatch(this);
  }

  get isSent(): boolean {
    return this.#inner.isSent;
  }

  start(): void {
    this.#inner.start();
  }

  write(data: string | Buffer): boolean {
    return this.#inner.write(data);
  }

  writeBorrowed(borrowed: Buffer): boolean {
    return sendBorrowed(this.#inner, borrowed);
  }

  requestSent(): void {
    this.#inner.requestSent();
  }

  disableKeepAlive(): void {
    this.#inner.disableKeepAlive();
  }

  clientDrained(): void {
    this.#inner.clientDrained();
  }

  endTunnel(): void {
    this.#inner.endTunnel();
  }

  abort(status?: number): void {
    this.#finishEarly(status ?? clientClosedStatus);
    this.#inner.abort(status);
  }

  respond(data: string | Buffer): boolean {
    this.#count(data);
    return this.#client.respond(data);
  }

  respondBorrowed(before: string, borrowed: Buffer, after: string): boolean {
    this.#count(before);
    this.#bytes += borrowed.length + after.length;
    return respondWithBorrowed(this.#client, before, borrowed, after);
  }

  denied(by: Restriction): void {
    this.#deniedBy = by;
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
    this.#finish(this.#status ?? 502, false);
    this.#client.exchangeEnded(outcome);
  }

  exchangeFailed(failure: ExchangeFailure): void {
    this.#finishEarly(failure.status ?? 502);
    this.#client.exchangeFailed(failure);
  }

  /** Reads the status from a response head, and counts what follows the final one. */
  #count(data: string | Buffer): void {
    if (this.#status !== undefined) {
      this.#bytes += data.length;
      return;
    }
    const text = data.toString("latin1");
    const status = Number(text.slice(9, 12));
    if (!(status >= 200 || status === 101)) return;
    this.#status = status;
    this.#bytes = text.length - text.indexOf("\r\n\r\n") - 4;
  }

  /** `status` applies unless a response has started. Every tunnel ends this way. */
  #finishEarly(status: number): void {
    if (this.#status === undefined) this.#finish(status, status === clientClosedStatus);
    else this.#finish(this.#status, this.#status !== 101);
  }

  #finish(status: number, isAborted: boolean): void {
    if (this.#isLogged) return;
    this.#isLogged = true;
    const { route, head, origin, client } = this.#request;
    this.#log({
      route,
      client: origin.address,
      protocol: client.isHttp2 ? "HTTP/2" : `HTTP/1.${head.isHttp10 ? 0 : 1}`,
      scheme: origin.isTls ? "https" : "http",
      method: head.startLine.slice(0, head.startLine.indexOf(" ")),
      host: head.host.slice(0, hostMaxLength),
      path: redactTarget(head.target),
      status,
      bytes: this.#bytes,
      durationMs: Math.round(10 * (performance.now() - this.#startMs)) / 10,
      taskId: this.#inner.taskId,
      deniedBy: this.#deniedBy,
      isAborted: isAborted || undefined,
    });
  }
}

/** Removes the query, where even a name may be a token, and parameters such as `;jsessionid=`. */
function redactTarget(target: string): string {
  return stripQuery(target)
    .slice(0, pathMaxLength)
    .replace(/;[^/]*/g, ";");
}
