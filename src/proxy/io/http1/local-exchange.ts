import { isKeptAlive, type RequestHead } from "../../http/http-head.ts";
import type { ProxyContext } from "../context.ts";
import type { ClientExchange, ExchangeClient } from "../upstream/exchange.ts";
import { formatLocalResponse, type LocalResponse } from "./local-response.ts";

type Request = {
  readonly head: RequestHead;
  readonly bytes: Buffer;
  readonly context: ProxyContext;
  readonly client: ExchangeClient;
};

/** An exchange that the proxy answers itself. The connection stays open unless a body is unread. */
export class LocalExchange implements ClientExchange {
  readonly isSent: boolean;
  readonly #response: LocalResponse;
  readonly #request: Request;
  #keepsAlive: boolean;

  constructor(response: LocalResponse, request: Request) {
    const { head, bytes } = request;
    this.isSent = !head.isChunked && head.end + head.contentLength <= bytes.length;
    this.#response = response;
    this.#request = request;
    this.#keepsAlive = this.isSent && isKeptAlive(head);
  }

  start(): void {
    const { head, context, client } = this.#request;
    const keepsAlive = this.#keepsAlive;
    if (this.#response.status >= 400) context.counters.refusals += 1;
    const flags = { keepsAlive, isHttp10: head.isHttp10, isHead: head.method === "head" };
    if (this.#response.deniedBy) client.denied?.(this.#response.deniedBy);
    client.respond(formatLocalResponse(this.#response, flags));
    client.exchangeEnded({ keepsAlive });
  }

  disableKeepAlive(): void {
    this.#keepsAlive = false;
  }

  // The exchange completes within `start`, so the remaining methods do nothing.
  readonly write = (): boolean => true;
  readonly requestSent = ignore;
  readonly clientDrained = ignore;
  readonly endTunnel = ignore;
  readonly abort = ignore;
}

function ignore(): void {
  // Nothing is in flight.
}
