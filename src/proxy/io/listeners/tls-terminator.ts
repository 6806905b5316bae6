// Terminates TLS for ingress hosts, and answers TLS-ALPN-01 challenges.

import type { Socket } from "node:net";
import { type SecureContext, TLSSocket } from "node:tls";
import type { ClientHello } from "../../http/client-hello.ts";
import type { ProxyContext } from "../context.ts";
import { formatClosingResponse } from "../http1/local-response.ts";
import { clientHandshakesMax, clientHandshakeTimeoutMs } from "../limits.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";
import { allowDeferredEnd } from "../sockets/direct-io.ts";
import { linger } from "../sockets/linger.ts";
import { DelegatingConnection } from "./delegating-connection.ts";
import type { ServedConnection } from "./tcp-listener.ts";

const acmeProtocol = "acme-tls/1";
/** In ALPN wire format, by preference. */
const webProtocols = Buffer.from("\x02h2\x08http/1.1\x08http/1.0");
/** A fatal alert `unrecognized_name` (RFC 6066 §3). */
const unknownName = Buffer.of(0x15, 3, 3, 0, 2, 2, 112);

type ServeSecure = (socket: TLSSocket) => ServedConnection;

type HandshakeOptions = {
  readonly secureContext: SecureContext;
  readonly protocols: Buffer | string[];
  readonly serve: ServeSecure;
};

/** Sockets must arrive paused, with their ClientHello unread. */
export class TlsTerminator {
  readonly #context: ProxyContext;
  /** Handshakes in progress, oldest first. */
  readonly #handshakes = new Set<ServedConnection>();

  constructor(context: ProxyContext) {
    this.#context = context;
  }

  /** Returns undefined unless the client requests a pending TLS-ALPN-01 challenge. */
  serveChallenge(
    socket: Socket,
    { serverName = "", protocol }: ClientHello,
  ): ServedConnection | undefined {
    if (protocol !== acmeProtocol) return undefined;
    const secureContext = this.#context.keys.findAlpnChallenge(serverName);
    return (
      secureContext &&
      this.#startHandshake(socket, { secureContext, protocols: [protocol], serve: hangUp })
    );
  }

  /**
   * Returns undefined if there is no certificate for the server name.
   *
   * While a name's first certificate is being validated, the self-signed certificate of the
   * challenge stands in. A CDN that redirects to HTTPS could not fetch the HTTP-01 challenge
   * otherwise. On a port that `isShared`, the name stays with the service that publishes the port.
   */
  accept(
    socket: Socket,
    hello: ClientHello,
    { isShared }: { readonly isShared: boolean },
    serve: ServeSecure,
  ): ServedConnection | undefined {
    if (hello.serverName === undefined || hello.protocol === acmeProtocol) return undefined;
    const { keys } = this.#context;
    let secureContext = keys.certificateFor(hello.serverName);
    if (!isShared) secureContext ??= keys.findAlpnChallenge(hello.serverName);
    return (
      secureContext &&
      this.#startHandshake(socket, { secureContext, protocols: webProtocols, serve })
    );
  }

  /** Rejects the connection. A default certificate would reveal which hosts are served here. */
  refuse(socket: Socket, hello: ClientHello | undefined): ServedConnection {
    this.#context.counters.refusals += 1;
    socket.write(
      hello ? unknownName : formatClosingResponse(400, "This port requires TLS: use https://."),
    );
    return hangUp(socket);
  }

  #startHandshake(socket: Socket, options: HandshakeOptions): ServedConnection {
    const handshakes = this.#handshakes;
    // Evict the oldest. Refusing the newest would let stalled handshakes lock everyone out.
    if (handshakes.size >= clientHandshakesMax) handshakes.values().next().value?.destroy();
    const deadlineMs = this.#context.nowMs() + clientHandshakeTimeoutMs;
    return new SecureConnection(socket, options, { handshakes, deadlineMs });
  }
}

function hangUp(socket: Socket): ServedConnection {
  linger(socket);
  const destroy = () => socket.destroy();
  return { destroy, drain: destroy, drainForShutdown: destroy, checkDeadline: () => undefined };
}

type HandshakeLimits = { readonly handshakes: Set<ServedConnection>; readonly deadlineMs: number };

/** Performs the handshake, then delegates to the application protocol. */
class SecureConnection extends DelegatingConnection {
  readonly #socket: TLSSocket;
  readonly #limits: HandshakeLimits;

  constructor(
    plain: Socket,
    { secureContext, protocols, serve }: HandshakeOptions,
    limits: HandshakeLimits,
  ) {
    super();
    const socket = new TLSSocket(plain, {
      isServer: true,
      secureContext,
      ALPNProtocols: protocols,
    });
    this.#socket = socket;
    this.#limits = limits;
    limits.handshakes.add(this);
    const destroy = () => this.destroy();
    absorbErrors(socket);
    allowDeferredEnd(socket);
    // `tls.Server` cannot take a context per socket, so two of its jobs are done here: handling
    // corrupt records, and marking the end of the handshake, which `node:http2` waits for.
    socket.on("_tlsError", destroy).on("end", destroy).on("close", destroy);
    socket.once("secure", () => {
      Object.assign(socket, { secureConnecting: false });
      socket.off("end", destroy).off("close", destroy);
      limits.handshakes.delete(this);
      this.delegate = serve(socket);
    });
  }

  destroy(): void {
    this.#limits.handshakes.delete(this);
    this.#socket.destroy();
  }

  protected checkWait(nowMs: number): void {
    if (nowMs >= this.#limits.deadlineMs) this.destroy();
  }
}
