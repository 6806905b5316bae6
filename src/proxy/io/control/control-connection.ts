// The daemon's end of the proxy control socket, which matches responses to requests.

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { Cell, onAbort, type ReadableCell } from "../../../lib/index.ts";
import { ControlFrameReader, encodeControlFrame } from "../../control-frames.ts";
import {
  type ControlRequest,
  type ControlResponse,
  controlResponseSchema,
} from "../../control-protocol.ts";
import { ProxyError } from "../../errors.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";

/** A proxy that takes longer is reported as unresponsive. */
const responseTimeoutMs = 10_000;

/**
 * Requests that stay pending until the proxy responds or exits. It carries them out however late,
 * so repeating one would only add to the work of a slow proxy.
 */
const requestsWithoutDeadline: ReadonlySet<ControlRequest["kind"]> = new Set([
  "configure",
  "table",
  "patchTable",
  "readTable",
  "keys",
  "patchKeys",
  "handOver",
]);

type PendingRequest = PromiseWithResolvers<ControlResponse>;

type RequestOptions = {
  readonly signal: AbortSignal;
  /** Shortens the default timeout. */
  readonly timeoutMs?: number | undefined;
  /** Whether the request fails on timeout. The default depends on its kind. */
  readonly hasDeadline?: boolean;
};

export class ControlConnection implements Disposable {
  readonly #socket: Socket;
  readonly #pending = new Map<number, PendingRequest>();
  /** Resolves when either side closes the connection. */
  readonly closed: Promise<void>;
  readonly #isUnresponsive = new Cell(false);
  /** Whether a request has timed out and nothing has been received since. */
  readonly isUnresponsive: ReadableCell<boolean> = this.#isUnresponsive;
  #lastId = 0;

  /** @throws ProxyError `proxy_unreachable` if nothing listens on the socket. */
  static async open(path: string): Promise<ControlConnection> {
    const socket = connect({ path });
    await once(socket, "connect").catch((cause: unknown) => {
      const message = `Cannot connect to the proxy at ${path}. Check that the daemon is running: it starts the proxy.`;
      throw new ProxyError("proxy_unreachable", message, { cause });
    });
    return new ControlConnection(socket);
  }

  private constructor(socket: Socket) {
    this.#socket = socket;
    absorbErrors(socket);
    const reader = new ControlFrameReader();
    socket.on("data", (chunk: Buffer) => {
      this.#isUnresponsive.set(false);
      try {
        for (const { id, body } of reader.push(chunk)) {
          this.#pending.get(id)?.resolve(controlResponseSchema.parse(body));
        }
      } catch {
        socket.destroy();
      }
    });
    const { promise, resolve } = Promise.withResolvers<void>();
    this.closed = promise;
    socket.once("close", () => {
      for (const { reject } of this.#pending.values()) reject(unreachableError());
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
    {
      signal,
      timeoutMs = responseTimeoutMs,
      hasDeadline = !requestsWithoutDeadline.has(request.kind),
    }: RequestOptions,
  ): Promise<Extract<ControlResponse, { readonly kind: K }>> {
    if (this.#socket.destroyed) throw unreachableError();
    this.#lastId += 1;
    const id = this.#lastId;
    const pending = Promise.withResolvers<ControlResponse>();
    this.#pending.set(id, pending);
    using _limit = setTimeout(
      () => {
        this.#isUnresponsive.set(true);
        if (hasDeadline) pending.reject(unreachableError());
      },
      Math.min(timeoutMs, responseTimeoutMs),
    );
    using _abort = onAbort(signal, () => pending.reject(signal.reason));
    try {
      this.#socket.write(encodeControlFrame({ id, body: request }));
      const response = await pending.promise;
      if (response.kind === "refused") throw new ProxyError("proxy_refused", response.message);
      if (!isResponseTo(response, request.kind)) throw unreachableError();
      return response;
    } finally {
      this.#pending.delete(id);
    }
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }
}

function isResponseTo<K extends ControlRequest["kind"]>(
  response: ControlResponse,
  kind: K,
): response is Extract<ControlResponse, { readonly kind: K }> {
  return response.kind === kind;
}

function unreachableError(): ProxyError {
  return new ProxyError(
    "proxy_unreachable",
    "The proxy process is not responding. If this persists, see: skein status",
  );
}
