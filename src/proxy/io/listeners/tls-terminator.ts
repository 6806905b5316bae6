import type { Socket } from "node:net";
import { type SecureContext, TLSSocket } from "node:tls";
import type { Hello } from "../../http/server-name.ts";
import type { ProxyContext } from "../context.ts";
import { answerText } from "../http1/answers.ts";
import { clientHandshakesMax, clientHandshakeTimeoutMs } from "../limits.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";
import { letEndWait } from "../sockets/direct-io.ts";
import { linger } from "../sockets/linger.ts";
import type { ServedConnection } from "./tcp-listener.ts";

const proofProtocol = "acme-tls/1";
/** As ALPN writes them, the preferred one first. */
const webProtocols = Buffer.from("\x02h2\x08http/1.1\x08http/1.0");
/** A fatal alert `unrecognized_name` (RFC 6066 §3). */
const unknownName = Buffer.of(0x15, 3, 3, 0, 2, 2, 112);

type ServeSecure = (socket: TLSSocket) => ServedConnection;

type Terms = {
  readonly secureContext: SecureContext;
  readonly protocols: Buffer | string[];
  readonly serve: ServeSecure;
};

/** Ends TLS for host names. Sockets come paused, with their ClientHello still in them. */
export class TlsTerminator {
  readonly #context: ProxyContext;
  /** The oldest first. */
  readonly #handshakes = new Set<ServedConnection>();

  constructor(context: ProxyContext) {
    this.#context = context;
  }

  /** Undefined unless it is an issuer who asks for a proof that is here. */
  prove(socket: Socket, { serverName = "", protocol }: Hello): ServedConnection | undefined {
    if (protocol !== proofProtocol) return undefined;
    const secureContext = this.#context.keys.proofFor(serverName);
    return (
      secureContext && this.#begin(socket, { secureContext, protocols: [protocol], serve: hangUp })
    );
  }

  /** Undefined when there is no certificate for it. */
  accept(socket: Socket, hello: Hello, serve: ServeSecure): ServedConnection | undefined {
    if (hello.serverName === undefined || hello.protocol === proofProtocol) return undefined;
    const secureContext = this.#context.keys.certificateFor(hello.serverName);
    return secureContext && this.#begin(socket, { secureContext, protocols: webProtocols, serve });
  }

  /** No other name's certificate is shown: it would tell a stranger what is served here. */
  refuse(socket: Socket, hello: Hello | undefined): ServedConnection {
    this.#context.counters.refusals += 1;
    socket.write(hello ? unknownName : answerText(400, "This port speaks TLS: write https://."));
    return hangUp(socket);
  }

  #begin(socket: Socket, terms: Terms): ServedConnection {
    const handshakes = this.#handshakes;
    // If the newest were refused, those who never finish could keep everybody out.
    if (handshakes.size >= clientHandshakesMax) handshakes.values().next().value?.destroy();
    const deadlineMs = this.#context.nowMs() + clientHandshakeTimeoutMs;
    return new SecureConnection(socket, terms, { handshakes, deadlineMs });
  }
}

function hangUp(socket: Socket): ServedConnection {
  linger(socket);
  const destroy = () => socket.destroy();
  return { destroy, drain: destroy, drainSoon: destroy, checkDeadline: () => undefined };
}

type Bounds = { readonly handshakes: Set<ServedConnection>; readonly deadlineMs: number };

/** A handshake, and then whatever is spoken within. */
class SecureConnection implements ServedConnection {
  readonly #socket: TLSSocket;
  readonly #bounds: Bounds;
  #within: ServedConnection | undefined;

  constructor(plain: Socket, { secureContext, protocols, serve }: Terms, bounds: Bounds) {
    const socket = new TLSSocket(plain, {
      isServer: true,
      secureContext,
      ALPNProtocols: protocols,
    });
    this.#socket = socket;
    this.#bounds = bounds;
    bounds.handshakes.add(this);
    const destroy = () => this.destroy();
    absorbErrors(socket);
    letEndWait(socket);
    // Two things that a `tls.Server` does for its sockets, which cannot be given a context each:
    // to hear of damaged records, and to mark the handshake's end, which `node:http2` waits for.
    socket.on("_tlsError", destroy).on("end", destroy).on("close", destroy);
    socket.once("secure", () => {
      Object.assign(socket, { secureConnecting: false });
      socket.off("end", destroy).off("close", destroy);
      bounds.handshakes.delete(this);
      this.#within = serve(socket);
    });
  }

  get idleSinceMs(): number | undefined {
    return this.#within?.idleSinceMs;
  }

  drain(): void {
    if (this.#within === undefined) this.destroy();
    else this.#within.drain();
  }

  drainSoon(): void {
    this.#within?.drainSoon();
  }

  destroy(): void {
    this.#bounds.handshakes.delete(this);
    this.#socket.destroy();
  }

  checkDeadline(nowMs: number): void {
    if (this.#within !== undefined) this.#within.checkDeadline(nowMs);
    else if (nowMs >= this.#bounds.deadlineMs) this.destroy();
  }
}
