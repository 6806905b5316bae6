// The daemon's end of the proxy control socket, which matches responses to requests.

import { connect, type Socket } from "node:net";
import { Cell, onAbort, type ReadableCell } from "../../../lib/index.ts";
import { ControlFrameReader, encodeControlFrame } from "../../control-frames.ts";
import {
  type ControlAnswer,
  type ControlRequest,
  controlAnswerSchema,
} from "../../control-protocol.ts";
import { ProxyError } from "../../errors.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";

/** Long enough to bind many ports. A slower proxy is considered hung. */
const answerTimeoutMs = 10_000;

type Waiting = PromiseWithResolvers<ControlAnswer>;

type RequestOptions = {
  readonly signal: AbortSignal;
  /** Shortens the default timeout. */
  readonly withinMs?: number | undefined;
  /**
   * If set, it is called on timeout, and the request stays pending until the proxy responds or
   * exits.
   */
  readonly onLate?: () => void;
};

export class ControlConnection implements Disposable {
  readonly #socket: Socket;
  readonly #waiting = new Map<number, Waiting>();
  /** Resolves when either side closes the connection. */
  readonly closed: Promise<void>;
  readonly #isSilent = new Cell(false);
  /** Whether a request has timed out and nothing has been received since. */
  readonly isSilent: ReadableCell<boolean> = this.#isSilent;
  #lastId = 0;

  /** @throws ProxyError `proxy_unreachable` if nothing listens on the socket. */
  static async open(path: string): Promise<ControlConnection> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const socket = connect({ path });
    socket.once("connect", resolve);
    socket.once("error", (cause) => {
      reject(
        new ProxyError("proxy_unreachable", `Cannot connect to the proxy at ${path}.`, { cause }),
      );
    });
    await promise;
    return new ControlConnection(socket);
  }

  private constructor(socket: Socket) {
    this.#socket = socket;
    absorbErrors(socket);
    const reader = new ControlFrameReader();
    socket.on("data", (chunk: Buffer) => {
      this.#isSilent.set(false);
      try {
        for (const { id, body } of reader.push(chunk)) {
          this.#waiting.get(id)?.resolve(controlAnswerSchema.parse(body));
        }
      } catch {
        socket.destroy();
      }
    });
    const { promise, resolve } = Promise.withResolvers<void>();
    this.closed = promise;
    socket.once("close", () => {
      for (const { reject } of this.#waiting.values()) reject(gone());
      resolve();
    });
  }

  /**
   * Sends a request and waits for its response.
   * @throws ProxyError `proxy_refused` with the proxy's reason, or `proxy_unreachable` on
   * disconnect or timeout.
   */
  async request<K extends ControlRequest["kind"]>(
    request: Extract<ControlRequest, { readonly kind: K }>,
    { signal, withinMs = answerTimeoutMs, onLate }: RequestOptions,
  ): Promise<Extract<ControlAnswer, { readonly kind: K }>> {
    if (this.#socket.destroyed) throw gone();
    this.#lastId += 1;
    const id = this.#lastId;
    const waiting = Promise.withResolvers<ControlAnswer>();
    this.#waiting.set(id, waiting);
    using _limit = setTimeout(
      () => {
        this.#isSilent.set(true);
        if (onLate === undefined) waiting.reject(gone());
        else onLate();
      },
      Math.min(withinMs, answerTimeoutMs),
    );
    using _abort = onAbort(signal, () => waiting.reject(signal.reason));
    try {
      this.#socket.write(encodeControlFrame({ id, body: request }));
      const answer = await waiting.promise;
      if (answer.kind === "refused") throw new ProxyError("proxy_refused", answer.message);
      if (!isAnswerTo(answer, request.kind)) throw gone();
      return answer;
    } finally {
      this.#waiting.delete(id);
    }
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }
}

function isAnswerTo<K extends ControlRequest["kind"]>(
  answer: ControlAnswer,
  kind: K,
): answer is Extract<ControlAnswer, { readonly kind: K }> {
  return answer.kind === kind;
}

function gone(): ProxyError {
  return new ProxyError("proxy_unreachable", "The proxy process is not responding.");
}
