import { ChunkedScanner } from "../../http/chunked.ts";
import type { RequestHead } from "../../http/http-head.ts";
import type { ClientExchange } from "../upstream/exchange.ts";

/** A request's body that follows its head piece by piece. */
export class RequestBody {
  /** Who has to act for it to go on. An `exchange` that looks for a replica has its own bounds. */
  waitsFor: "exchange" | "replica" | "client" = "exchange";
  /** Its client sends nothing before it is asked to. */
  awaitsContinue: boolean;
  readonly #exchange: ClientExchange;
  readonly #chunks: ChunkedScanner | undefined;
  #leftBytes: number;

  constructor(head: RequestHead, exchange: ClientExchange) {
    this.awaitsContinue = head.expectsContinue;
    this.#exchange = exchange;
    this.#chunks = head.isChunked ? new ChunkedScanner() : undefined;
    this.#leftBytes = head.contentLength;
  }

  /** Where the body ended in these octets, if it did. */
  pass(lent: Buffer): number | "open" | "broken" {
    this.awaitsContinue = false;
    const chunks = this.#chunks;
    const taken = chunks?.scan(lent, 0, lent.length) ?? Math.min(lent.length, this.#leftBytes);
    if (taken < 0) return "broken";
    if (taken > 0 && !sendLent(this.#exchange, lent.subarray(0, taken))) this.waitsFor = "replica";
    if (chunks === undefined) {
      this.#leftBytes -= taken;
      return this.#leftBytes === 0 ? taken : "open";
    }
    if (!chunks.isDone) return "open";
    this.#exchange.write(chunks.ending);
    return chunks.consumed;
  }
}

/** Gives lent octets to the upstream's side; a copy to one that may keep them. */
export function sendLent(to: Pick<ClientExchange, "write" | "writeLent">, lent: Buffer): boolean {
  return to.writeLent?.(lent) ?? to.write(Buffer.from(lent));
}
