// Translates the HTTP/1 response that an exchange writes into HTTP/2 frames.

import type { ServerHttp2Stream } from "node:http2";
import { groupFieldsByName, parseFieldLines } from "../../http/http2-fields.ts";
import { formatClosingResponse } from "../http1/local-response.ts";
import { BodyWriter } from "./bodies.ts";
import { abortStream } from "./resets.ts";

/** gRPC status `UNAVAILABLE`, which clients may retry. */
const grpcUnavailable = "14";

export type StreamKind = "plain" | "grpc" | "websocket";

export class StreamResponse {
  readonly #stream: ServerHttp2Stream;
  readonly #kind: StreamKind;
  #body: BodyWriter | undefined;

  constructor(stream: ServerHttp2Stream, kind: StreamKind) {
    this.#stream = stream;
    this.#kind = kind;
  }

  get hasBegun(): boolean {
    return this.#body !== undefined;
  }

  /** Returns false if the caller must wait for the stream to drain. */
  write(data: string | Buffer): boolean {
    if (this.#body !== undefined) return this.#body.write(data);
    if (this.#stream.closed || data.length === 0) return true;
    if (typeof data === "string") return this.write(data.slice(this.#writeHead(data)));
    const head = data.toString("latin1", 0, data.indexOf("\r\n\r\n") + 4);
    return this.write(data.subarray(this.#writeHead(head)));
  }

  end(): void {
    this.#body?.end();
  }

  /** Sends an error in place of the response, or of its remainder. */
  fail(status: number, message = "", fields?: string): void {
    const stream = this.#stream;
    if (stream.closed) return;
    if (this.#kind === "grpc" && status >= 500 && this.#body?.canSendTrailers !== false) {
      const trailers = ["grpc-status", grpcUnavailable, "grpc-message", encodeURI(message)];
      if (this.#body !== undefined) this.#body.end(trailers);
      else
        this.#respond(200, ["content-type", "application/grpc", ...trailers], {
          isEmpty: true,
          isChunked: false,
        });
    } else if (this.#body === undefined) {
      this.write(formatClosingResponse(status, message || undefined, fields));
      this.end();
    } else {
      abortStream(stream);
    }
  }

  /** Sends the head and returns its end offset in `text`. */
  #writeHead(text: string): number {
    const status = Number(text.slice(9, 12));
    const { fields, isChunked, contentLength, end } = parseFieldLines(text, text.indexOf("\n") + 1);
    if (status === 101) {
      this.#respond(200, fields, { isEmpty: false, isChunked: false });
    } else if (status >= 100 && status < 200) {
      this.#stream.additionalHeaders({ ...groupFieldsByName(fields), ":status": status });
    } else if (status < 300 && this.#kind === "websocket") {
      // The client would take any 2xx status as an open WebSocket.
      this.fail(
        502,
        `The replica responded with status ${status} instead of opening a WebSocket. Check that the service accepts WebSockets on this path.`,
      );
    } else if (status >= 200 && status < 600) {
      const isEmpty =
        contentLength === 0 || status === 204 || status === 304 || !this.#stream.writable;
      this.#respond(status, fields, { isEmpty, isChunked: isChunked && !isEmpty });
    } else {
      this.fail(
        502,
        `The replica responded with the invalid HTTP status ${status}. The service must send a status from 100 to 599.`,
      );
    }
    return end;
  }

  #respond(
    status: number,
    fields: string[],
    body: { readonly isEmpty: boolean; readonly isChunked: boolean },
  ): void {
    fields.push(":status", `${status}`);
    this.#body = new BodyWriter(this.#stream, body);
    this.#stream.respond(fields, { endStream: body.isEmpty, waitForTrailers: body.isChunked });
    // The stream keeps this list for `sentHeaders`, and its slices would retain the whole response.
    fields.length = 0;
  }
}
