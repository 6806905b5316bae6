import type { Socket } from "node:net";
import { readProxyHeader } from "../../http/proxy-header.ts";
import type { ProxyContext } from "../context.ts";
import { createClientOrigin, setProxiedAddresses } from "../http1/origin.ts";
import { headTimeoutMs } from "../limits.ts";
import { DelegatingConnection } from "./delegating-connection.ts";
import type { ServeSocket } from "./tcp-listener.ts";

/** How long a client that awaits the server's greeting is held. It allows for lost packets. */
const optionalHeaderTimeoutMs = 2_000;

/**
 * Requires a PROXY header from trusted proxies on the configured ports. If it were optional, their
 * clients could forge one. A source that only `private` covers may be a client itself, so it may
 * omit the header. Other sources are served normally.
 */
export function withProxyProtocol(
  port: number,
  serve: ServeSocket,
  context: ProxyContext,
): ServeSocket {
  const { middleware } = context;
  return (socket) =>
    middleware.expectsHeaderAt(port) && middleware.trusts(createClientOrigin(socket).address)
      ? new ProxyHeaderConnection(socket, serve, context)
      : serve(socket);
}

class ProxyHeaderConnection extends DelegatingConnection {
  readonly #socket: Socket;
  readonly #deadlineMs: number;
  readonly #onTimeout: () => void;

  constructor(socket: Socket, serve: ServeSocket, { failures, middleware, nowMs }: ProxyContext) {
    super();
    const { address } = createClientOrigin(socket);
    const isOptional = !middleware.namesProxy(address);
    this.#socket = socket;
    this.#deadlineMs = nowMs() + (isOptional ? optionalHeaderTimeoutMs : headTimeoutMs);
    let bytes = Buffer.alloc(0);
    const onEnd = () => socket.destroy();
    const handOver = (headerLength: number) => {
      socket.off("data", onData).off("end", onEnd).pause().unshift(bytes.subarray(headerLength));
      this.delegate = serve(socket);
      // Adding a listener does not resume an explicitly paused socket.
      if (socket.listenerCount("data") > 0) socket.resume();
    };
    const onData = (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk]);
      const header = readProxyHeader(bytes);
      if (header.kind === "incomplete") return;
      if (header.kind === "header") {
        if (header.addresses !== undefined) setProxiedAddresses(socket, header.addresses);
        handOver(header.length);
      } else if (header.kind === "absent" && isOptional) {
        handOver(0);
      } else {
        const message = `The trusted proxy ${address} sent no PROXY header to port ${socket.localPort}. Configure it to send one, or remove the port from --proxy-protocol.`;
        failures.record(message, nowMs());
        socket.destroy();
      }
    };
    this.#onTimeout = isOptional ? () => handOver(0) : onEnd;
    socket.on("data", onData).on("end", onEnd).resume();
  }

  destroy(): void {
    (this.delegate ?? this.#socket).destroy();
  }

  protected checkWait(nowMs: number): void {
    if (nowMs >= this.#deadlineMs) this.#onTimeout();
  }
}
