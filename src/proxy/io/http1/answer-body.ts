// Streams HTTP/1 response bodies from an upstream connection to the client.

import { ChunkedScanner } from "../../http/chunked.ts";
import { singleWriteMaxBytes } from "../limits.ts";
import type { Exchange, ExchangeClient } from "../upstream/exchange.ts";

/**
 * `overrun`: extra bytes followed the body. `broken`: invalid framing, and nothing was forwarded.
 */
type Progress = "open" | "client-is-slow" | "ended" | "overrun" | "broken";

/** Tracks the framing of successive response bodies, and forwards each read in one write. */
export class AnswerBody {
  #leftBytes = 0;
  #chunks: ChunkedScanner | undefined;

  /** Starts a body. A length of Infinity means that it ends when the connection closes. */
  begin(length: number | "chunked"): void {
    this.#chunks = length === "chunked" ? new ChunkedScanner({ allowsPadding: true }) : undefined;
    this.#leftBytes = length === "chunked" ? 0 : length;
  }

  get endsAtClose(): boolean {
    return this.#leftBytes === Number.POSITIVE_INFINITY;
  }

  /** Forwards one read. `head` precedes the first, and is empty afterwards. */
  pass(exchange: Exchange, head: string, lent: Buffer): Progress {
    if (this.#chunks !== undefined) return passChunks(this.#chunks, exchange, head, lent);
    const isOverrun = lent.length > this.#leftBytes;
    const body = isOverrun ? lent.subarray(0, this.#leftBytes) : lent;
    this.#leftBytes -= body.length;
    const isOpen = exchange.respondLent(head, body, "");
    if (this.#leftBytes === 0) return isOverrun ? "overrun" : "ended";
    return isOpen ? "open" : "client-is-slow";
  }
}

/** Reframes the data of a read as one chunk, or unframed for an HTTP/1.0 client. */
function passChunks(
  chunks: ChunkedScanner,
  exchange: Exchange,
  head: string,
  lent: Buffer,
): Progress {
  const body = contentsOf(chunks, lent);
  if (body === undefined) return "broken";
  let before = head;
  let after = "";
  if (!exchange.isHttp10) {
    if (body.length > 0) {
      before += `${body.length.toString(16)}\r\n`;
      after = "\r\n";
    }
    if (chunks.isDone) after += `0\r\n${chunks.ending}`;
  }
  const isEmpty = before.length + body.length + after.length === 0;
  const isOpen = isEmpty || exchange.respondLent(before, body, after);
  if (chunks.isDone) return chunks.consumed < lent.length ? "overrun" : "ended";
  return isOpen ? "open" : "client-is-slow";
}

/** Compacts the chunk data in place. Returns undefined if the framing is invalid. */
function contentsOf(chunks: ChunkedScanner, lent: Buffer): Buffer | undefined {
  let first = 0;
  let length = 0;
  const scanned = chunks.scan(lent, 0, lent.length, (start, end) => {
    if (length === 0) first = start;
    else lent.copyWithin(first + length, start, end);
    length += end - start;
  });
  return scanned < 0 ? undefined : lent.subarray(first, first + length);
}

/** Writes borrowed bytes to a client, copying them if the client may retain them. */
export function lendTo(
  client: ExchangeClient,
  before: string,
  lent: Buffer,
  after: string,
): boolean {
  if (client.respondLent !== undefined) return client.respondLent(before, lent, after);
  if (lent.length <= singleWriteMaxBytes)
    return client.respond(before + lent.toString("latin1") + after);
  if (before !== "") client.respond(before);
  const isOpen = client.respond(Buffer.from(lent));
  return after === "" ? isOpen : client.respond(after) && isOpen;
}
