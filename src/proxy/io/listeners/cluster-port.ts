// Demultiplexes the cluster port into libp2p, the API, tunnels, mesh links, bulk connections,
// MTU probes and readiness checks.

import type { Socket } from "node:net";
import {
  createServer as createTlsServer,
  type TLSSocket,
  type Server as TlsServer,
} from "node:tls";
import type { NodeId } from "../../../lib/index.ts";
import { listCertificateNodes } from "../../certificate-identity.ts";
import { bulkProtocol, mtuProbeFirst } from "../../cluster-port-protocols.ts";
import type { ProxyConfiguration } from "../../control-protocol.ts";
import { HandshakeLimiter } from "../../handshake-limiter.ts";
import { writeProxyHeader } from "../../http/proxy-header.ts";
import { formatClosingResponse } from "../http1/local-response.ts";
import {
  apiConnectionsMax,
  apiConnectionsPerSourceMax,
  classifyTimeoutMs,
  connectTimeoutMs,
  handshakeTimeoutMs,
  pendingPeerMs,
  pendingPeersMax,
  pendingPeersPerSourceMax,
  unclassifiedMax,
  unclassifiedPerSourceMax,
} from "../limits.ts";
import { dataProtocol, meshProtocol } from "../mesh/data-path.ts";
import {
  confirmRemovals,
  readRemovalNotice,
  removalNoticeProtocol,
} from "../mesh/removal-notice.ts";
import { serveTunnel, type TunnelTargets } from "../mesh/serve-tunnel.ts";
import { closeWhenIdle } from "../sockets/close-when-idle.ts";
import {
  closeOnError,
  connectNodeSocket,
  connectTcp,
  connectUnix,
} from "../sockets/connect-tcp.ts";
import { linger } from "../sockets/linger.ts";
import { setPeerTimeout } from "../sockets/peer-timeout.ts";
import { relay } from "../sockets/relay.ts";
import { type ConnectionLimit, RelayIdleness } from "./connection-limit.ts";
import { ConnectionQueue } from "./connection-queue.ts";
import { loadNodeCertificates, type NodeCertificates } from "./node-certificates.ts";
import { isFromThisHost, type ReadinessSource, serveReadiness } from "./readiness-endpoint.ts";
import type { ServedConnection } from "./tcp-listener.ts";

/** First bytes: the length prefix of `/multistream/1.0.0`, and a TLS handshake record. */
const libp2pFirst = 0x13;
const tlsFirst = 0x16;

type ClusterPortOptions = ReadinessSource & {
  readonly targets: TunnelTargets;
  readonly connections: ConnectionLimit;
  /** Whether a daemon is attached and can accept connections. */
  readonly isDaemonAttached: () => boolean;
  /** Handles a peer's removal notice. Rejects if the sender is not trusted. */
  readonly onRemovals: (
    removedNodes: readonly NodeId[],
    senders: readonly NodeId[],
  ) => Promise<void>;
  /** Takes over a peer's mesh link. `nodes` are those that its certificate identifies. */
  readonly serveMesh?: (
    socket: TLSSocket,
    nodes: readonly NodeId[],
    isTrusted: () => boolean,
  ) => void;
};

/** `isTrusted` becomes false when the CA of the peer's certificate is retired. */
type Peer = { readonly nodes: readonly NodeId[]; readonly isTrusted: () => boolean };

/**
 * The first byte distinguishes libp2p from TLS, and ALPN then distinguishes the data path from the
 * API. Unauthenticated peers get short timeouts and low limits.
 */
export class ClusterPort {
  readonly #options: ClusterPortOptions;
  readonly #tls: TlsServer;
  #configuration: ProxyConfiguration;
  #certificates: NodeCertificates;
  /** Limits connections whose protocol is not identified yet. */
  readonly #unclassified = new ConnectionQueue({
    max: unclassifiedMax,
    maxPerSource: unclassifiedPerSourceMax,
    waitMs: handshakeTimeoutMs,
  });
  /** The same for this host. A flood must not fail the check that keeps the floating address. */
  readonly #localUnclassified = new ConnectionQueue({
    max: unclassifiedMax,
    maxPerSource: unclassifiedPerSourceMax,
    waitMs: handshakeTimeoutMs,
  });
  /** The release function of each such connection, by remote address and port. */
  readonly #permits = new Map<string, () => void>();
  /** Limits libp2p connections that the daemon may not have authenticated yet. */
  readonly #pendingPeers = new HandshakeLimiter({
    max: pendingPeersMax,
    maxPerSource: pendingPeersPerSourceMax,
  });
  /** The wait also lets the request arrive. Go's client does not retry after an earlier response. */
  readonly #apiConnections = new ConnectionQueue({
    max: apiConnectionsMax,
    maxPerSource: apiConnectionsPerSourceMax,
    waitMs: classifyTimeoutMs,
  });
  /** Open tunnels and links from other nodes. */
  readonly #tunnels = new Map<TLSSocket, readonly NodeId[]>();
  /** The replica connection of each tunnel, by the tunnel's remote address and port. */
  readonly #upstreams = new Map<string, Socket>();
  /** The libp2p connections that other daemons have opened to this node's. */
  readonly #daemonPeers = new Set<Socket>();
  #removedNodes: ReadonlySet<NodeId> = new Set();

  constructor(configuration: ProxyConfiguration, options: ClusterPortOptions) {
    this.#configuration = configuration;
    this.#options = options;
    const mesh = options.serveMesh === undefined ? [] : [meshProtocol];
    this.#certificates = loadNodeCertificates(configuration.tls);
    this.#tls = createTlsServer({
      ...this.#certificates.fallback,
      SNICallback: (name, select) => select(null, this.#certificates.byServerName.get(name)),
      requestCert: true,
      // API clients have no certificate. The data path checks it separately.
      rejectUnauthorized: false,
      ALPNProtocols: [dataProtocol, ...mesh, bulkProtocol, removalNoticeProtocol, "http/1.1"],
    });
    this.#tls.on("secureConnection", (socket) => this.#onSecure(socket));
    this.#tls.on("tlsClientError", (_error, socket) => socket.destroy());
  }

  reconfigure(configuration: ProxyConfiguration): void {
    this.#configuration = configuration;
    this.#certificates = loadNodeCertificates(configuration.tls);
    this.#tls.setSecureContext(this.#certificates.fallback);
  }

  /** Rejects the certificates of removed nodes from now on, and closes their connections. */
  refuse(removedNodes: readonly NodeId[]): void {
    this.#removedNodes = new Set(removedNodes);
    for (const [socket, nodes] of this.#tunnels) if (this.#isRefused(nodes)) socket.destroy();
  }

  /** Closes the connections between daemons, which then dial the port's new owner. */
  closeDaemonPeers(): void {
    for (const socket of this.#daemonPeers) socket.destroy();
  }

  /** Serves a newly accepted connection. */
  readonly serve = (socket: Socket): ServedConnection => {
    const queue = isFromThisHost(socket) ? this.#localUnclassified : this.#unclassified;
    queue.admit(
      socket,
      (release) => this.#classify(socket, release),
      () => socket.destroy(),
    );
    const key = peerKey(socket);
    const idleness = new RelayIdleness();
    return {
      get idleSinceMs() {
        return idleness.sinceMs;
      },
      drain: () => undefined,
      drainForShutdown: () => closeWhenIdle(socket),
      destroy: () => socket.destroy(),
      // The silent clients of several nodes can add up to this node's limit.
      checkDeadline: (nowMs) => {
        const upstream = this.#upstreams.get(key);
        if (upstream !== undefined)
          idleness.update(nowMs, upstream.bytesWritten, upstream.bytesRead);
      },
    };
  };

  #isRefused(nodes: readonly NodeId[]): boolean {
    return nodes.some((node) => this.#removedNodes.has(node));
  }

  #markClassified(socket: Socket): void {
    this.#permits.get(peerKey(socket))?.();
  }

  #classify(socket: Socket, release: () => void): void {
    const key = peerKey(socket);
    const giveUp = () => socket.destroy();
    let timer = setPeerTimeout(giveUp, classifyTimeoutMs);
    const finish = () => {
      clearTimeout(timer);
      release();
    };
    this.#permits.set(key, finish);
    socket.once("end", giveUp);
    socket.once("close", () => {
      finish();
      if (this.#permits.get(key) === finish) this.#permits.delete(key);
    });
    socket.once("data", (first: Buffer) => {
      clearTimeout(timer);
      if (first[0] === tlsFirst) timer = setPeerTimeout(giveUp, handshakeTimeoutMs);
      socket.off("end", giveUp);
      socket.pause();
      socket.unshift(first);
      this.#dispatch(socket, first[0]);
    });
  }

  #dispatch(socket: Socket, first: number | undefined): void {
    switch (first) {
      case tlsFirst:
        this.#tls.emit("connection", socket);
        break;
      case libp2pFirst:
        this.#markClassified(socket);
        this.#passToLibp2p(socket);
        break;
      case mtuProbeFirst:
        socket.end(socket.read());
        linger(socket);
        break;
      default:
        serveReadiness(socket, this.#options);
    }
  }

  #passToLibp2p(socket: Socket): void {
    const release = this.#pendingPeers.acquire(socket.remoteAddress);
    if (release === undefined) {
      socket.destroy();
      return;
    }
    const timer = setTimeout(release, pendingPeerMs);
    this.#daemonPeers.add(socket);
    socket.once("close", () => {
      this.#daemonPeers.delete(socket);
      clearTimeout(timer);
      release();
    });
    void this.#passToDaemon(socket, () => {
      const { host, port } = this.#configuration.libp2p;
      return connectTcp({ host, port, timeoutMs: connectTimeoutMs });
    });
  }

  #onSecure(socket: TLSSocket): void {
    closeOnError(socket);
    this.#markClassified(socket);
    const protocol = socket.alpnProtocol;
    if (protocol === removalNoticeProtocol) void this.#receiveRemovalNotice(socket);
    else if (!isNodeProtocol(protocol)) this.#passToApi(socket);
    else this.#serveNode(socket);
  }

  #authenticate(socket: TLSSocket): Peer | undefined {
    if (!socket.authorized) return undefined;
    const certificate = socket.getPeerCertificate();
    const nodes = listCertificateNodes(certificate);
    if (nodes.length === 0) return undefined;
    const issuer = certificate.issuer.CN;
    const isTrusted = () => this.#certificates.trustedIssuers.has(issuer);
    // The handshake may have begun before the CA was retired.
    return isTrusted() ? { nodes, isTrusted } : undefined;
  }

  async #receiveRemovalNotice(socket: TLSSocket): Promise<void> {
    try {
      const peer = this.#authenticate(socket);
      if (peer === undefined) throw new Error("Only cluster members may send removal notices.");
      await this.#options.onRemovals(await readRemovalNotice(socket), peer.nodes);
      confirmRemovals(socket);
      linger(socket);
    } catch {
      socket.destroy();
    }
  }

  #serveNode(socket: TLSSocket): void {
    const peer = this.#authenticate(socket);
    if (peer === undefined || this.#isRefused(peer.nodes)) {
      socket.destroy();
      return;
    }
    const { nodes, isTrusted } = peer;
    this.#tunnels.set(socket, nodes);
    socket.once("close", () => this.#tunnels.delete(socket));
    if (socket.alpnProtocol === meshProtocol) this.#options.serveMesh?.(socket, nodes, isTrusted);
    else if (socket.alpnProtocol === bulkProtocol) this.#passBulkToDaemon(socket, nodes);
    else void this.#serveTunnel(socket);
  }

  async #serveTunnel(socket: TLSSocket): Promise<void> {
    const key = peerKey(socket);
    let own: Socket | undefined;
    await serveTunnel(socket, this.#options.targets, (upstream) => {
      own = upstream;
      this.#options.connections.addUpstream(upstream);
      this.#upstreams.set(key, upstream);
    });
    if (this.#upstreams.get(key) === own) this.#upstreams.delete(key);
  }

  #passBulkToDaemon(socket: TLSSocket, [node]: readonly NodeId[]): void {
    const path = this.#configuration.bulkSocketPath;
    if (path === undefined || node === undefined) socket.destroy();
    else void this.#passToDaemon(socket, () => connectNodeSocket(path, node));
  }

  #passToApi(socket: TLSSocket): void {
    const refuse = () => {
      const message = "Too many API connections are open. Try again later.";
      socket.end(formatClosingResponse(503, message, "Retry-After: 5\r\n"));
      linger(socket);
    };
    this.#apiConnections.admit(socket, (release) => this.#serveApi(socket, release), refuse);
  }

  #serveApi(socket: TLSSocket, release: () => void): void {
    socket.once("close", release);
    if (this.#options.isDaemonAttached()) {
      void this.#passToDaemon(socket, () => this.#connectToApi(socket));
      return;
    }
    socket.end(
      formatClosingResponse(
        503,
        "This node's daemon is not running. Start it, or use another node.",
      ),
    );
    linger(socket);
  }

  /** Connects to the daemon's API, and passes the client's address for the audit log. */
  async #connectToApi(client: Socket): Promise<Socket> {
    const { apiSocketPath, clientsSocketPath } = this.#configuration;
    const { remoteAddress, remotePort = 0, localAddress, localPort = 0 } = client;
    if (clientsSocketPath === undefined || remoteAddress === undefined || !localAddress) {
      return await connectUnix(apiSocketPath);
    }
    const daemon = await connectUnix(clientsSocketPath);
    // Strip the zone of a link-local address.
    const stripZone = (address: string) => address.replace(/%.*/, "");
    const source = { address: stripZone(remoteAddress), port: remotePort };
    const destination = { address: stripZone(localAddress), port: localPort };
    daemon.write(writeProxyHeader("v1", { source, destination }));
    return daemon;
  }

  async #passToDaemon(socket: Socket, open: () => Promise<Socket>): Promise<void> {
    const daemon = this.#options.isDaemonAttached()
      ? await open().catch(() => undefined)
      : undefined;
    if (daemon === undefined) socket.destroy();
    else await relay(socket, daemon);
  }
}

function isNodeProtocol(name: TLSSocket["alpnProtocol"]): boolean {
  return name === dataProtocol || name === meshProtocol || name === bulkProtocol;
}

/** Returns a key that is equal for a TCP socket and the TLS socket on top of it. */
function peerKey(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort}`;
}
