// Converts message bodies between HTTP/1 framing and HTTP/2 streams.

import type { Http2Stream } from "node:http2";
import { ChunkedScanner } from "../../http/chunked.ts";
import {
  type FieldList,
  formatFieldLines,
  groupFieldsByName,
  parseFieldLines,
} from "../../http/http2-fields.ts";
import { isAllowedTrailer } from "../../http/known-fields.ts";

const lineEnd = Buffer.from("\r\n");

export function encodeChunk(data: Buffer): Buffer {
  return Buffer.concat([Buffer.from(`${data.length.toString(16)}\r\n`), data, lineEnd]);
}

export function encodeLastChunk(trailers: FieldList): string {
  const kept = formatFieldLines(trailers)
    .split("\r\n")
    .filter((line) => isAllowedTrailer(line));
  return ["0", ...kept, "\r\n"].join("\r\n");
}

/**
 * Writes an HTTP/1-framed body to a stream. For a chunked body, the stream must wait for trailers.
 */
export class BodyWriter {
  readonly #stream: Http2Stream;
  readonly #chunks: ChunkedScanner | undefined;

  constructor(stream: Http2Stream, { isChunked }: { readonly isChunked: boolean }) {
    this.#stream = stream;
    this.#chunks = isChunked ? new ChunkedScanner() : undefined;
  }

  get canSendTrailers(): boolean {
    return this.#chunks !== undefined;
  }

  /** Returns false if the caller must wait for the stream to drain. */
  write(data: string | Buffer): boolean {
    const stream = this.#stream;
    if (!stream.writable || data.length === 0) return true;
    if (this.#chunks === undefined) return stream.write(data, "latin1");
    const bytes = typeof data === "string" ? Buffer.from(data, "latin1") : data;
    const forward = (start: number, end: number) => stream.write(bytes.subarray(start, end));
    // The framing was already validated on input.
    this.#chunks.scan(bytes, 0, bytes.length, forward);
    return !stream.writableNeedDrain;
  }

  /** Ends the stream. `override` replaces the body's own trailers. */
  end(override?: FieldList): void {
    const stream = this.#stream;
    if (!stream.writable) return;
    if (this.#chunks !== undefined) {
      const trailers = override ?? parseFieldLines(this.#chunks.ending, 0).fields;
      stream.once("wantTrailers", () => stream.sendTrailers(groupFieldsByName(trailers)));
    }
    stream.end();
  }
}
