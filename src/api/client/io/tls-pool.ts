// Opens and reuses TLS connections to a node's cluster port, with the CA that a token pins.

import { once } from "node:events";
import type { ClientRequest, ClientRequestArgs } from "node:http";
import { connect as connectTcp } from "node:net";
import type { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type ConnectionOptions,
  connect,
  type DetailedPeerCertificate,
  type TLSSocket,
} from "node:tls";
import { type Abortable, backoffMs, codeOf, raceAbort } from "../../../lib/index.ts";
import { http } from "../../../lib/io/http.ts";
import { serverNameOfCa } from "../../../lib/server-names.ts";
import { isConnectionReset, TransportError } from "./transport-error.ts";

type Target = {
  readonly host: string;
  readonly port: number;
  readonly caFingerprint: string;
  /** Absent if the user has given the fingerprint without a token. */
  readonly tokenId?: string;
};

const connectTimeoutMs = 5_000;
/** Far below the daemon's keep-alive timeout, and below that of any NAT. */
const idleTimeoutMs = 4_000;
/** How long a reused connection may be silent before the host is checked. */
const silenceMs = 2_000;
const maxHandshakes = 6;
const handshakeBackoff = { initialMs: 50, maxMs: 1_000 };

/** The connections to one address. Requests must have the option `caller`, with their signal. */
export class TlsPool extends http.Agent {
  readonly #target: Target;
  #ca: Promise<string> | undefined;

  constructor(target: Target) {
    super({ keepAlive: true, maxFreeSockets: 4, timeout: idleTimeoutMs });
    this.#target = target;
  }

  override createConnection(
    { caller }: ClientRequestArgs & { readonly caller: Abortable },
    done?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    this.#connect(caller).then((socket) => done?.(null, socket), done as (error: Error) => void);
  }

  /**
   * Fails a request on a reused connection as soon as a new connection would have failed. The kernel
   * would retransmit to a host without power for a quarter of an hour.
   */
  failIfHostIsGone(outgoing: ClientRequest): void {
    const { host, port } = this.#target;
    let probe: Duplex | undefined;
    const timer = setTimeout(() => {
      probe = connectTcp({ host, port }, () => probe?.destroy()).on("error", (error) => {
        // A refusal comes from a live host, whose proxy may still finish its open requests.
        if (codeOf(error) !== "ECONNREFUSED") outgoing.destroy(error);
      });
    }, silenceMs);
    const stop = () => {
      clearTimeout(timer);
      probe?.destroy();
    };
    outgoing.once("response", stop).once("close", stop);
  }

  /**
   * A node closes a connection whose handshake is slow, as on an overloaded CI runner. Trying again
   * is safe, because no request has been sent.
   */
  async #connect({ signal }: Abortable): Promise<TLSSocket> {
    const { host, port, caFingerprint } = this.#target;
    const servername = serverNameOfCa(caFingerprint);
    for (let retry = 0; retry < maxHandshakes; retry += 1) {
      if (retry > 0) await sleep(backoffMs(retry - 1, handshakeBackoff), undefined, { signal });
      try {
        return await connectTls({ host, port, servername, ca: await this.#readCa(signal) }, signal);
      } catch (error) {
        if (!isConnectionReset(error)) throw error;
      }
    }
    throw new TransportError(
      "unreachable",
      `Cannot reach the daemon at ${host}:${port}: the connection was closed during the TLS handshake, ${maxHandshakes} times. Check that this is a node's cluster port, and that neither host is overloaded.`,
    );
  }

  #readCa(signal: AbortSignal): Promise<string> {
    this.#ca ??= fetchPinnedCa(this.#target, signal).catch((error: unknown) => {
      this.#ca = undefined;
      throw error;
    });
    return this.#ca;
  }
}

/** Connects to a node whose certificate is signed by the cluster's CA. */
export async function connectTls(
  target: Pick<ConnectionOptions, "host" | "port" | "servername" | "ca">,
  signal: AbortSignal,
): Promise<TLSSocket> {
  const socket = connect({
    ...target,
    ALPNProtocols: ["http/1.1"],
    // Explicit, so that no environment variable can switch the check off.
    rejectUnauthorized: true,
    // Accept any node of the cluster.
    checkServerIdentity: () => undefined,
  });
  try {
    await raceAbort(once(socket, "secureConnect"), signal);
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

/**
 * Fetches the CA certificate from the server's chain and accepts it only if it has the pinned
 * fingerprint. The connection that follows verifies the server's certificate against it.
 */
async function fetchPinnedCa(
  { host, port, caFingerprint, tokenId }: Target,
  signal: AbortSignal,
): Promise<string> {
  const socket = connect({
    host,
    port,
    servername: serverNameOfCa(caFingerprint),
    ALPNProtocols: ["http/1.1"],
    rejectUnauthorized: false,
    timeout: connectTimeoutMs,
  });
  const { X509Certificate } = process.getBuiltinModule("node:crypto");
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  socket.on("error", reject);
  socket.on("timeout", () => reject(new Error("no response within 5 s")));
  socket.on("secureConnect", () => {
    for (const certificate of collectChain(socket.getPeerCertificate(true))) {
      const fingerprint = certificate.fingerprint256.replaceAll(":", "").toLowerCase();
      if (fingerprint === caFingerprint.toLowerCase())
        resolve(new X509Certificate(certificate.raw).toString());
    }
    reject(
      new TransportError(
        "not_trusted",
        tokenId === undefined
          ? `${host}:${port} does not belong to the cluster with this fingerprint. Check the address. If the cluster key was rotated, ask an admin for the new fingerprint.`
          : `${host}:${port} does not belong to the cluster that the token is for. Check the address and SKEIN_TOKEN. If the cluster key was rotated, ask an admin for a new token.`,
      ),
    );
  });
  return await raceAbort(promise, signal).finally(() => socket.destroy());
}

function collectChain(first: DetailedPeerCertificate): readonly DetailedPeerCertificate[] {
  const chain: DetailedPeerCertificate[] = [];
  let next: DetailedPeerCertificate | undefined = first;
  while (next?.raw !== undefined && !chain.includes(next) && chain.length < 8) {
    chain.push(next);
    next = next.issuerCertificate;
  }
  return chain;
}
