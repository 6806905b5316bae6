import type { Socket } from "node:net";
import {
  createSecureContext,
  type SecureContext,
  type TLSSocket,
  connect as tlsConnect,
} from "node:tls";
import { CodedError, type NodeId } from "../../../lib/index.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { namesNode } from "../../node-name.ts";
import { encodePreamble, type Preamble, tunnelStatus } from "../../preamble.ts";
import { tunnelTimeoutMs } from "../limits.ts";
import { closeOnError } from "../sockets/connect-tcp.ts";

/** The data path's names in the TLS handshake, the preferred one first. */
export const dataProtocols: readonly string[] = ["skein-data/2", "skein-data/1"];
/** What proxies speak that do not know services: of a preamble they read the task alone. */
const taskOnlyProtocol = "skein-data/1";
/** ALPN names of the link that service connections share. `skein-calls/2` is reserved (decision 41). */
export const callsProtocols: readonly string[] = ["skein-calls/1"];

/** All of TLS 1.3. Node's own first choice, AES-256, costs more and is stronger than the keys are. */
export const tlsSettings = {
  minVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256",
} as const;

/**
 * A key is made for the first only, which nodes agree on. Left to itself Node makes one of P-384 as
 * well, for each connection, which takes longer than all the rest of a resumed handshake.
 */
const offeredGroups = "X25519MLKEM768:X25519";

/** What this node shows to others, and what it measures them by. */
export type TlsIdentity = {
  readonly context: SecureContext;
  /**
   * The last session with each node. Going on with it spares both sides most of a handshake, which
   * costs more than all else that a short connection does.
   */
  readonly sessions: Map<NodeId, Buffer>;
};

export function tlsIdentity(pem: {
  readonly key: string;
  readonly cert: string;
  readonly ca: string;
}): TlsIdentity {
  const context = createSecureContext({ ...pem, ...tlsSettings, ecdhCurve: offeredGroups });
  return { context, sessions: new Map() };
}

export function isDataProtocol(name: TLSSocket["alpnProtocol"]): boolean {
  return typeof name === "string" && dataProtocols.includes(name);
}

export function isCallsProtocol(name: TLSSocket["alpnProtocol"]): boolean {
  return typeof name === "string" && callsProtocols.includes(name);
}

/** The way to the node and into it is open: only what was asked for is not there. */
export class UnknownEndpointError extends Error {
  constructor() {
    super("The node has no such endpoint.");
  }
}

export type NodeAddress = {
  readonly nodeId: NodeId;
  readonly host: string;
  readonly port: number;
  /** Opens the plain connection, by whatever way leads there. */
  readonly connect: () => Promise<Socket>;
};

/**
 * Mutual TLS to a node's one port, where the certificate must name the node. `greet` is what the
 * connection is for; it and the handshake have to be over in time.
 */
export async function connectNode<T>(
  node: NodeAddress,
  { context, sessions }: TlsIdentity,
  {
    protocols,
    greet,
  }: { readonly protocols: readonly string[]; readonly greet: (socket: TLSSocket) => Promise<T> },
): Promise<T> {
  const { host, port } = node;
  const plain = await node.connect();
  const session = sessions.get(node.nodeId);
  const socket = tlsConnect({
    socket: plain,
    secureContext: context,
    ...(session === undefined ? {} : { session }),
    ALPNProtocols: [...protocols],
    minVersion: "TLSv1.3",
    // Explicit, so that no environment variable can switch the check off.
    rejectUnauthorized: true,
    checkServerIdentity: (_host, certificate) =>
      namesNode(certificate, node.nodeId)
        ? undefined
        : new Error(`The certificate at ${host}:${port} was not issued for node ${node.nodeId}.`),
  });
  closeOnError(socket);
  socket.on("session", (next: Buffer) => sessions.set(node.nodeId, next));
  const timer = setTimeout(() => {
    socket.destroy(
      new CodedError(
        "tunnel_timeout",
        `No answer from ${host}:${port} within ${formatSeconds(tunnelTimeoutMs)}.`,
      ),
    );
  }, tunnelTimeoutMs);
  try {
    await once(socket, "secureConnect");
    return await greet(socket);
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    clearTimeout(timer);
  }
}

/**
 * A connection to an endpoint of another node: the preamble and the owner's answer. What is
 * returned reaches the replica as a plain socket would.
 */
export function openTunnel(
  node: NodeAddress,
  endpoint: Preamble,
  identity: TlsIdentity,
): Promise<Socket> {
  const greet = (socket: TLSSocket) => askFor(socket, endpoint);
  return connectNode(node, identity, { protocols: dataProtocols, greet });
}

async function askFor(socket: TLSSocket, { taskId, target, service }: Preamble): Promise<Socket> {
  const protocol = socket.alpnProtocol;
  if (!isDataProtocol(protocol)) throw new Error("The node has no data path.");
  const isTaskOnly = protocol === taskOnlyProtocol;
  socket.write(encodePreamble({ taskId, target, service: isTaskOnly ? undefined : service }));
  const first = await once(socket, "data");
  socket.pause();
  const bytes = first instanceof Uint8Array ? first : new Uint8Array();
  if (bytes[0] === tunnelStatus.unknownEndpoint) throw new UnknownEndpointError();
  if (bytes[0] !== tunnelStatus.ok) throw new Error("The node could not connect to the endpoint.");
  // The replica may have spoken at once, and right behind the status.
  if (bytes.length > 1) socket.unshift(bytes.subarray(1));
  return socket;
}

/** The event's argument; rejects when the socket closes first. */
function once(socket: TLSSocket, event: "secureConnect" | "data"): Promise<unknown> {
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  const fail = (error?: unknown) => {
    reject(error instanceof Error ? error : new Error("The connection was closed."));
  };
  socket.once(event, resolve);
  for (const end of ["error", "end", "close"]) socket.once(end, fail);
  return promise.finally(() => {
    socket.off(event, resolve);
    for (const end of ["error", "end", "close"]) socket.off(end, fail);
  });
}
