// Compresses a streamed response with gzip or Brotli.

import type { Transform } from "node:stream";
import { constants, createBrotliCompress, createGzip } from "node:zlib";
import { ChunkedScanner } from "../../http/chunked.ts";
import type { Coding } from "../../middleware/compression.ts";

/** Every write is flushed, so that no output waits for the replica's next data. */
const streams: Record<Coding, () => Transform> = {
  gzip: () => createGzip({ level: 5, flush: constants.Z_SYNC_FLUSH }),
  br: () =>
    createBrotliCompress({
      flush: constants.BROTLI_OPERATION_FLUSH,
      params: { [constants.BROTLI_PARAM_QUALITY]: 4, [constants.BROTLI_PARAM_LGWIN]: 18 },
    }),
};

type Sink = {
  /** Returns false if the caller must wait for `resume`. */
  readonly respond: (data: Buffer) => boolean;
  readonly onDrain: () => void;
  readonly onError: () => void;
  readonly onClose: () => void;
};

/** Forwards the head unchanged, and the body as chunks compressed on the libuv thread pool. */
export class Compressor {
  readonly #stream: Transform;
  readonly #sink: Sink;
  readonly #chunks: ChunkedScanner | undefined;
  #isAtHead = true;

  constructor(coding: Coding, { isChunked }: { readonly isChunked: boolean }, sink: Sink) {
    const stream = streams[coding]();
    this.#stream = stream;
    this.#sink = sink;
    this.#chunks = isChunked ? new ChunkedScanner() : undefined;
    stream.on("drain", sink.onDrain).on("error", sink.onError).on("close", sink.onClose);
    stream.on("data", (data: Buffer) => {
      const chunk = [Buffer.from(`${data.length.toString(16)}\r\n`), data, Buffer.from("\r\n")];
      if (!stream.destroyed && !sink.respond(Buffer.concat(chunk))) stream.pause();
    });
  }

  /** The first write must contain the whole head. Returns false to wait for `onDrain`. */
  write(data: string | Buffer): boolean {
    const bytes = typeof data === "string" ? Buffer.from(data, "latin1") : data;
    const start = this.#isAtHead ? bytes.indexOf("\r\n\r\n") + 4 : 0;
    if (this.#isAtHead) this.#sink.respond(bytes.subarray(0, start));
    this.#isAtHead = false;
    const parts = this.#chunks === undefined ? [bytes.subarray(start)] : [];
    this.#chunks?.scan(bytes, start, bytes.length, (from, to) =>
      parts.push(bytes.subarray(from, to)),
    );
    const body = Buffer.concat(parts);
    return body.length === 0 || this.#stream.write(body);
  }

  resume(): void {
    this.#stream.resume();
  }

  end(onEnd: () => void): void {
    this.#stream.end().once("end", () => {
      this.#sink.respond(Buffer.from("0\r\n\r\n"));
      onEnd();
    });
  }

  destroy(): void {
    this.#stream.destroy();
  }
}
