import { ChunkedScanner } from "../../http/chunked.ts";
import type { RequestHead } from "../../http/http-head.ts";
import type { ClientExchange } from "../upstream/exchange.ts";

/** Streams a request body to the upstream and detects its end. */
export class RequestBody {
  /** Which side must act next. An `exchange` that is finding a replica has its own timeouts. */
  waitsFor: "exchange" | "replica" | "client" = "exchange";
  /** The client is waiting for `100 Continue`. */
  awaitsContinue: boolean;
  readonly #exchange: ClientExchange;
  readonly #chunks: ChunkedScanner | undefined;
  #remainingBytes: number;

  constructor(head: RequestHead, exchange: ClientExchange) {
    this.awaitsContinue = head.expectsContinue;
    this.#exchange = exchange;
    this.#chunks = head.isChunked ? new ChunkedScanner() : undefined;
    this.#remainingBytes = head.contentLength;
  }

  /** Forwards one read. Returns the offset at which the body ended, if it did. */
  forward(borrowed: Buffer): number | "open" | "broken" {
    this.awaitsContinue = false;
    const chunks = this.#chunks;
    const taken =
      chunks?.scan(borrowed, 0, borrowed.length) ?? Math.min(borrowed.length, this.#remainingBytes);
    if (taken < 0) return "broken";
    if (taken > 0 && !sendBorrowed(this.#exchange, borrowed.subarray(0, taken)))
      this.waitsFor = "replica";
    if (chunks === undefined) {
      this.#remainingBytes -= taken;
      return this.#remainingBytes === 0 ? taken : "open";
    }
    if (!chunks.isDone) return "open";
    this.#exchange.write(chunks.ending);
    return chunks.consumed;
  }
}

/** Writes borrowed bytes upstream, copying them if the receiver may retain them. */
export function sendBorrowed(
  to: Pick<ClientExchange, "write" | "writeBorrowed">,
  borrowed: Buffer,
): boolean {
  return to.writeBorrowed?.(borrowed) ?? to.write(Buffer.from(borrowed));
}
