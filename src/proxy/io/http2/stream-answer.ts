import type { ServerHttp2Stream } from "node:http2";
import { byName, readLines } from "../../http/http2-fields.ts";
import { answerText } from "../http1/answers.ts";
import { BodyWriter } from "./bodies.ts";
import { breakOff } from "./resets.ts";

/** `UNAVAILABLE`, with which clients of gRPC try again where they may. */
const grpcUnavailable = "14";

export type StreamKind = "plain" | "grpc" | "websocket";

/** Turns an answer, as an exchange writes it, into the frames of a stream. */
export class StreamAnswer {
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

  /** `false`: wait for the stream to drain. */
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

  /** In the place of the answer, or of its rest. */
  fail(status: number, message = "", fields?: string): void {
    const stream = this.#stream;
    if (stream.closed) return;
    if (this.#kind === "grpc" && status >= 500 && this.#body?.mayTrail !== false) {
      const trailers = ["grpc-status", grpcUnavailable, "grpc-message", encodeURI(message)];
      if (this.#body !== undefined) this.#body.end(trailers);
      else
        this.#respond(200, ["content-type", "application/grpc", ...trailers], {
          isEmpty: true,
          isChunked: false,
        });
    } else if (this.#body === undefined) {
      this.write(answerText(status, message || undefined, fields));
      this.end();
    } else {
      breakOff(stream);
    }
  }

  /** Where in `text` it has ended. */
  #writeHead(text: string): number {
    const status = Number(text.slice(9, 12));
    const { fields, isChunked, contentLength, end } = readLines(text, text.indexOf("\n") + 1);
    if (status === 101) {
      this.#respond(200, fields, { isEmpty: false, isChunked: false });
    } else if (status >= 100 && status < 200) {
      this.#stream.additionalHeaders({ ...byName(fields), ":status": status });
    } else if (status < 300 && this.#kind === "websocket") {
      // To the client any such status says that the socket is open.
      this.fail(502, `The replica answered with ${status}, and opened no WebSocket.`);
    } else if (status >= 200 && status < 600) {
      const isEmpty =
        contentLength === 0 || status === 204 || status === 304 || !this.#stream.writable;
      this.#respond(status, fields, { isEmpty, isChunked: isChunked && !isEmpty });
    } else {
      this.fail(502, `The replica answered with ${status}, which is no status of HTTP.`);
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
  }
}
