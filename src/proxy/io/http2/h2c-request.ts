import type { ClientHttp2Session, ClientHttp2Stream } from "node:http2";
import { parseFieldLines } from "../../http/http2-fields.ts";
import { replayMaxBytes } from "../limits.ts";
import { BodyWriter } from "./bodies.ts";

/** The sending half of an h2c request to a replica. Short bodies are buffered for replay. */
export class H2cRequest {
  readonly #fields: string[];
  readonly #isChunked: boolean;
  readonly #hasBody: boolean;
  #body: BodyWriter | undefined;
  #replayBuffer: (string | Buffer)[] | undefined = [];
  #replayBytes = 0;
  #hasEnded = false;

  /** `text` is an HTTP/1 head, followed by the body if that is short. */
  constructor(text: string) {
    const [method = "", path = ""] = text.split(" ", 2);
    const { fields, host, isChunked, contentLength, end } = parseFieldLines(
      text,
      text.indexOf("\n") + 1,
    );
    // gRPC servers reject requests without `te: trailers`.
    fields.push(":method", method, ":path", path, "te", "trailers");
    if (host) fields.push(":authority", host);
    this.#fields = fields;
    this.#isChunked = isChunked;
    this.#hasBody = isChunked || contentLength > 0;
    if (end < text.length) this.write(text.slice(end));
  }

  /** Opens a stream and sends the body written so far. */
  sendOn(session: ClientHttp2Session): ClientHttp2Stream {
    const isChunked = this.#isChunked;
    const stream = session.request(this.#fields, {
      endStream: !this.#hasBody,
      waitForTrailers: isChunked,
    });
    this.#body = new BodyWriter(stream, { isChunked });
    for (const data of this.#replayBuffer ?? []) this.#body.write(data);
    if (this.#hasEnded) this.#body.end();
    return stream;
  }

  /** Returns false if the caller must wait until the request has a stream and it has drained. */
  write(data: string | Buffer): boolean {
    this.#replayBuffer?.push(data);
    this.#replayBytes += data.length;
    if (this.#body === undefined) return false;
    if (this.#replayBytes > replayMaxBytes) this.dropReplayBuffer();
    return this.#body.write(data);
  }

  end(): void {
    this.#hasEnded = true;
    this.#body?.end();
  }

  /** Detaches the request from its stream. Returns whether it can be replayed. */
  detach(): boolean {
    this.#body = undefined;
    return this.#replayBuffer !== undefined;
  }

  dropReplayBuffer(): void {
    this.#replayBuffer = undefined;
  }
}
