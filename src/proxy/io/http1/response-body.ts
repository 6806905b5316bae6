// Streams HTTP/1 response bodies from an upstream connection to the client.

import { ChunkedScanner } from "../../http/chunked.ts";
import { singleWriteMaxBytes } from "../limits.ts";
import type { Exchange, ExchangeClient } from "../upstream/exchange.ts";

/**
 * `overrun`: extra bytes followed the body. `broken`: invalid framing, and nothing was forwarded.
 */
type Progress = "open" | "client-is-slow" | "ended" | "overrun" | "broken";

/** Tracks the framing of successive response bodies, and forwards each read in one write. */
export class ResponseBody {
  #remainingBytes = 0;
  #chunks: ChunkedScanner | undefined;

  /** Starts a body. A length of Infinity means that it ends when the connection closes. */
  begin(length: number | "chunked"): void {
    this.#chunks = length === "chunked" ? new ChunkedScanner({ allowsPadding: true }) : undefined;
    this.#remainingBytes = length === "chunked" ? 0 : length;
  }

  get endsAtClose(): boolean {
    return this.#remainingBytes === Number.POSITIVE_INFINITY;
  }

  /** Forwards one read. `head` precedes the first, and is empty afterwards. */
  forward(exchange: Exchange, head: string, borrowed: Buffer): Progress {
    if (this.#chunks !== undefined) return forwardChunks(this.#chunks, exchange, head, borrowed);
    const isOverrun = borrowed.length > this.#remainingBytes;
    const body = isOverrun ? borrowed.subarray(0, this.#remainingBytes) : borrowed;
    this.#remainingBytes -= body.length;
    const canWrite = exchange.respondBorrowed(head, body, "");
    if (this.#remainingBytes === 0) return isOverrun ? "overrun" : "ended";
    return canWrite ? "open" : "client-is-slow";
  }
}

/** Reframes the data of a read as one chunk, or unframed for an HTTP/1.0 client. */
function forwardChunks(
  chunks: ChunkedScanner,
  exchange: Exchange,
  head: string,
  borrowed: Buffer,
): Progress {
  const body = compactChunks(chunks, borrowed);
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
  const canWrite = isEmpty || exchange.respondBorrowed(before, body, after);
  if (chunks.isDone) return chunks.consumed < borrowed.length ? "overrun" : "ended";
  return canWrite ? "open" : "client-is-slow";
}

/** Compacts the chunk data in place. Returns undefined if the framing is invalid. */
function compactChunks(chunks: ChunkedScanner, borrowed: Buffer): Buffer | undefined {
  let first = 0;
  let length = 0;
  const scanned = chunks.scan(borrowed, 0, borrowed.length, (start, end) => {
    if (length === 0) first = start;
    else borrowed.copyWithin(first + length, start, end);
    length += end - start;
  });
  return scanned < 0 ? undefined : borrowed.subarray(first, first + length);
}

/** Writes borrowed bytes to a client, copying them if the client may retain them. */
export function respondWithBorrowed(
  client: ExchangeClient,
  before: string,
  borrowed: Buffer,
  after: string,
): boolean {
  if (client.respondBorrowed !== undefined) return client.respondBorrowed(before, borrowed, after);
  if (borrowed.length <= singleWriteMaxBytes)
    return client.respond(before + borrowed.toString("latin1") + after);
  if (before !== "") client.respond(before);
  const canWrite = client.respond(Buffer.from(borrowed));
  return after === "" ? canWrite : client.respond(after) && canWrite;
}
