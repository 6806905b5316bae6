import type { Socket } from "node:net";
import {
  createServer as createTlsServer,
  type TLSSocket,
  type Server as TlsServer,
} from "node:tls";
import type { NodeId } from "../../../lib/index.ts";
import type { ProxyConfiguration } from "../../control-protocol.ts";
import { writeProxyHeader } from "../../http/proxy-header.ts";
import { Newcomers } from "../../newcomers.ts";
import { nodesNamed } from "../../node-name.ts";
import { answerText } from "../http1/answers.ts";
import {
  apiConnectionsMax,
  apiConnectionsPerSourceMax,
  classifyTimeoutMs,
  connectTimeoutMs,
  handshakeTimeoutMs,
  unclassifiedMax,
  unclassifiedPerSourceMax,
  youngPeerMs,
  youngPeersMax,
  youngPeersPerSourceMax,
} from "../limits.ts";
import {
  callsProtocols,
  dataProtocols,
  isCallsProtocol,
  isDataProtocol,
  tlsSettings,
} from "../mesh/data-path.ts";
import { confirmRemovals, hearRemovals, noticeProtocol } from "../mesh/removal-notice.ts";
import { serveTunnel, type TunnelTargets } from "../mesh/serve-tunnel.ts";
import { closeOnError, connectTcp, connectUnix } from "../sockets/connect-tcp.ts";
import { endWhenSilent } from "../sockets/end-when-silent.ts";
import { linger } from "../sockets/linger.ts";
import { relay } from "../sockets/relay.ts";
import type { ServedConnection } from "./tcp-listener.ts";

/** First octets: multistream's length of `/multistream/1.0.0`, and a TLS handshake record. */
const libp2pFirst = 0x13;
const tlsFirst = 0x16;

type EdgeOptions = {
  readonly targets: TunnelTargets;
  /** Whether a daemon is there to be handed connections. */
  readonly isDaemonAttached: () => boolean;
  /** Some nodes were removed, says another one. Rejects when its word does not count. */
  readonly onRemovals: (
    removedNodes: readonly NodeId[],
    tellers: readonly NodeId[],
  ) => Promise<void>;
  /** Takes the connection on which a node's calls come; `nodes` are those of its certificate. */
  readonly serveCalls?: (socket: TLSSocket, nodes: readonly NodeId[]) => void;
};

/**
 * The node's one port. The first octet tells libp2p from TLS; within TLS the application
 * protocol tells the data path from the API. Strangers get a short answer and few resources.
 */
export class Edge {
  readonly #options: EdgeOptions;
  readonly #tls: TlsServer;
  #configuration: ProxyConfiguration;
  /** Connections that have not finished showing what they are. */
  readonly #unclassified = new Newcomers({
    max: unclassifiedMax,
    maxPerSource: unclassifiedPerSourceMax,
  });
  /** How each of them frees its place, by the addresses of its ends. */
  readonly #places = new Map<string, () => void>();
  /** Connections that the daemon has not had the time to judge. */
  readonly #young = new Newcomers({ max: youngPeersMax, maxPerSource: youngPeersPerSourceMax });
  readonly #apiConnections = new Newcomers({
    max: apiConnectionsMax,
    maxPerSource: apiConnectionsPerSourceMax,
  });
  /** Open tunnels of other nodes. */
  readonly #tunnels = new Map<TLSSocket, readonly NodeId[]>();
  #removedNodes: ReadonlySet<NodeId> = new Set();

  constructor(configuration: ProxyConfiguration, options: EdgeOptions) {
    this.#configuration = configuration;
    this.#options = options;
    const calls = options.serveCalls === undefined ? [] : callsProtocols;
    this.#tls = createTlsServer({
      ...configuration.tls,
      ...tlsSettings,
      requestCert: true,
      // Clients of the API have no certificate; the data path looks at it itself.
      rejectUnauthorized: false,
      ALPNProtocols: [...dataProtocols, ...calls, noticeProtocol, "http/1.1"],
      handshakeTimeout: handshakeTimeoutMs,
    });
    this.#tls.on("secureConnection", (socket) => this.#onSecure(socket));
    this.#tls.on("tlsClientError", (_error, socket) => socket.destroy());
  }

  reconfigure(configuration: ProxyConfiguration): void {
    this.#configuration = configuration;
    this.#tls.setSecureContext({ ...configuration.tls, ...tlsSettings });
  }

  /** Their certificates count for nothing any more, whatever they say. */
  refuse(removedNodes: readonly NodeId[]): void {
    this.#removedNodes = new Set(removedNodes);
    for (const [socket, nodes] of this.#tunnels) if (this.#isRefused(nodes)) socket.destroy();
  }

  /** Takes a connection that was just accepted. */
  readonly serve = (socket: Socket): ServedConnection => {
    const leave = this.#unclassified.enter(socket.remoteAddress);
    if (leave === undefined) socket.destroy();
    else this.#classify(socket, leave);
    return {
      drain: () => undefined,
      drainSoon: () => endWhenSilent(socket),
      destroy: () => socket.destroy(),
      checkDeadline: () => undefined,
    };
  };

  #isRefused(nodes: readonly NodeId[]): boolean {
    return nodes.some((node) => this.#removedNodes.has(node));
  }

  #classified(socket: Socket): void {
    this.#places.get(peerKey(socket))?.();
  }

  #classify(socket: Socket, leave: () => void): void {
    const key = peerKey(socket);
    this.#places.set(key, leave);
    const giveUp = () => socket.destroy();
    const timer = setTimeout(giveUp, classifyTimeoutMs);
    socket.once("end", giveUp);
    socket.once("close", () => {
      clearTimeout(timer);
      leave();
      if (this.#places.get(key) === leave) this.#places.delete(key);
    });
    socket.once("data", (first: Buffer) => {
      clearTimeout(timer);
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
        this.#classified(socket);
        this.#passToLibp2p(socket);
        break;
      default:
        socket.end(answerText(400, "This port speaks TLS and libp2p only."));
        linger(socket);
    }
  }

  #passToLibp2p(socket: Socket): void {
    const grownUp = this.#young.enter(socket.remoteAddress);
    if (grownUp === undefined) {
      socket.destroy();
      return;
    }
    const timer = setTimeout(grownUp, youngPeerMs);
    socket.once("close", () => {
      clearTimeout(timer);
      grownUp();
    });
    void this.#passToDaemon(socket, () => {
      const { host, port } = this.#configuration.libp2p;
      return connectTcp({ host, port, timeoutMs: connectTimeoutMs });
    });
  }

  #onSecure(socket: TLSSocket): void {
    closeOnError(socket);
    this.#classified(socket);
    const protocol = socket.alpnProtocol;
    if (protocol === noticeProtocol) void this.#hearRemovals(socket);
    else if (!isDataProtocol(protocol) && !isCallsProtocol(protocol)) this.#passToApi(socket);
    else if (socket.authorized) this.#serveNode(socket);
    else socket.destroy();
  }

  async #hearRemovals(socket: TLSSocket): Promise<void> {
    try {
      if (!socket.authorized) throw new Error("Only members have a say.");
      const tellers = nodesNamed(socket.getPeerCertificate());
      await this.#options.onRemovals(await hearRemovals(socket), tellers);
      confirmRemovals(socket);
      linger(socket);
    } catch {
      socket.destroy();
    }
  }

  #serveNode(socket: TLSSocket): void {
    const nodes = nodesNamed(socket.getPeerCertificate());
    if (this.#isRefused(nodes)) {
      socket.destroy();
      return;
    }
    this.#tunnels.set(socket, nodes);
    socket.once("close", () => this.#tunnels.delete(socket));
    if (isCallsProtocol(socket.alpnProtocol)) this.#options.serveCalls?.(socket, nodes);
    else void serveTunnel(socket, this.#options.targets);
  }

  #passToApi(socket: TLSSocket): void {
    const leave = this.#apiConnections.enter(socket.remoteAddress);
    if (leave === undefined) {
      socket.end(answerText(503, "Too many connections to the API are open."));
      linger(socket);
      return;
    }
    socket.once("close", leave);
    if (this.#options.isDaemonAttached()) {
      void this.#passToDaemon(socket, () => this.#connectToApi(socket));
      return;
    }
    socket.end(answerText(503, "This node's daemon is not running at the moment."));
    linger(socket);
  }

  /** The daemon is told who the client is, for its audit. */
  async #connectToApi(client: Socket): Promise<Socket> {
    const { apiSocketPath, clientsSocketPath } = this.#configuration;
    const { remoteAddress, remotePort = 0, localAddress, localPort = 0 } = client;
    if (clientsSocketPath === undefined || remoteAddress === undefined || !localAddress) {
      return await connectUnix(apiSocketPath);
    }
    const daemon = await connectUnix(clientsSocketPath);
    // A link's own address comes with the name of its interface.
    const bare = (address: string) => address.replace(/%.*/, "");
    const source = { address: bare(remoteAddress), port: remotePort };
    const destination = { address: bare(localAddress), port: localPort };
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

/** The same for a connection and for the TLS socket that is put on it. */
function peerKey(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort}`;
}
