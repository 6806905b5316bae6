// Sends a request of the proxy's own to a backend, and collects the response.

import { ChunkedScanner } from "../../http/chunked.ts";
import type { ProxyContext } from "../context.ts";
import { HttpExchange } from "../http1/http-exchange.ts";
import type { ClientOrigin } from "../http1/origin.ts";
import type { ExchangeClient, ExchangeFailure } from "../upstream/exchange.ts";
import type { LiveBackend } from "../upstream/find-endpoint.ts";

export type SubrequestResult =
  | {
      readonly kind: "response";
      readonly status: number;
      /** The header lines. */
      readonly lines: string;
      readonly body: Buffer;
    }
  | { readonly kind: "failed"; readonly status: number; readonly cause: string }
  | { readonly kind: "cancelled" };

type Options = {
  readonly backend: LiveBackend;
  readonly origin: ClientOrigin;
  readonly context: ProxyContext;
  readonly timeoutMs: number;
};

const responseMaxBytes = 256 * 1_024;

/** A GET without a body. It is balanced and retried like a client's request. */
export class Subrequest implements ExchangeClient {
  /** Never rejects. */
  readonly result: Promise<SubrequestResult>;
  readonly #resolve: (result: SubrequestResult) => void;
  #status = 0;
  #lines = "";
  #received = "";

  constructor(text: string, { backend, origin, context, timeoutMs }: Options) {
    const request = {
      text,
      origin,
      isComplete: true,
      isIdempotent: true,
      isHead: false,
      isHttp10: false,
      asksUpgrade: false,
      keepsAlive: true,
      onResponse: (status: number, head: string) => {
        this.#status = status;
        this.#lines = head.slice(head.indexOf("\n") + 1);
        return head;
      },
    };
    const exchange = new HttpExchange(request, backend, { context, client: this });
    const timer = setTimeout(() => this.#fail(504, "It did not respond in time."), timeoutMs);
    const { promise, resolve } = Promise.withResolvers<SubrequestResult>();
    this.#resolve = resolve;
    this.result = promise.then((result) => {
      clearTimeout(timer);
      if (result.kind === "failed") exchange.abort(result.status);
      if (result.kind === "cancelled") exchange.abort();
      return result;
    });
    exchange.start();
  }

  cancel(): void {
    this.#resolve({ kind: "cancelled" });
  }

  respond(data: string | Buffer): boolean {
    const isInterim = this.#status === 0;
    if (!isInterim) this.#received += data.toString("latin1");
    if (this.#received.length <= responseMaxBytes) return true;
    this.#fail(502, `Its response exceeds ${responseMaxBytes} bytes.`);
    return false;
  }

  exchangeEnded(): void {
    const bodyStart = this.#received.indexOf("\r\n\r\n") + 4;
    const framed = Buffer.from(this.#received.slice(bodyStart), "latin1");
    const isChunked = /^transfer-encoding:/im.test(this.#received.slice(0, bodyStart));
    const body = isChunked ? decodeChunks(framed) : framed;
    this.#resolve({ kind: "response", status: this.#status, lines: this.#lines, body });
  }

  exchangeFailed({ status = 502, message }: ExchangeFailure): void {
    this.#fail(status, message);
  }

  upstreamReady(): void {
    // There is no body to send.
  }

  upstreamDrained(): void {
    // There is no body to send.
  }

  upgraded(): void {
    this.#fail(502, "It switched protocols.");
  }

  tunnelEnded(): void {
    // The upgrade has already failed the request.
  }

  #fail(status: number, cause: string): void {
    this.#resolve({ kind: "failed", status, cause });
  }
}

function decodeChunks(framed: Buffer): Buffer {
  const chunks: Buffer[] = [];
  new ChunkedScanner().scan(framed, 0, framed.length, (start, end) => {
    chunks.push(framed.subarray(start, end));
  });
  return Buffer.concat(chunks);
}
