import { isKeptAlive, type RequestHead } from "../../http/http-head.ts";
import type { ProxyContext } from "../context.ts";
import type { ClientExchange, ExchangeClient } from "../upstream/exchange.ts";
import { type OwnAnswer, ownAnswerText } from "./answers.ts";

type Request = {
  readonly head: RequestHead;
  readonly bytes: Buffer;
  readonly context: ProxyContext;
  readonly client: ExchangeClient;
};

/** An exchange that the proxy answers itself. The connection stays open unless a body is unread. */
export class OwnExchange implements ClientExchange {
  readonly isSent: boolean;
  readonly #answer: OwnAnswer;
  readonly #request: Request;
  #keepsAlive: boolean;

  constructor(answer: OwnAnswer, request: Request) {
    const { head, bytes } = request;
    this.isSent = !head.isChunked && head.end + head.contentLength <= bytes.length;
    this.#answer = answer;
    this.#request = request;
    this.#keepsAlive = this.isSent && isKeptAlive(head);
  }

  start(): void {
    const { head, context, client } = this.#request;
    const keepsAlive = this.#keepsAlive;
    if (this.#answer.status >= 400) context.counters.refusals += 1;
    const asked = { keepsAlive, isHttp10: head.isHttp10, isHead: head.method === "head" };
    client.respond(ownAnswerText(this.#answer, asked));
    client.exchangeEnded({ keepsAlive });
  }

  endsConnection(): void {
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
