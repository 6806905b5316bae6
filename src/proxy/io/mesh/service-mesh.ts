import type { Socket } from "node:net";
import { countIndex } from "../../../lib/map-index.ts";
import type { ProxyConfiguration } from "../../control-protocol.ts";
import { ServiceNetworkManager } from "../../discovery/io/service-network-manager.ts";
import { discoveryOf, type IndexedTable, type PortRoute } from "../../table/indexed-table.ts";
import type { ServedConnection, ServeSocket } from "../listeners/tcp-listener.ts";
import { connectUnix } from "../sockets/connect-tcp.ts";
import { relay } from "../sockets/relay.ts";
import type { Dialer } from "../upstream/dialer.ts";
import { LinkTransport } from "./link-transport.ts";

type ServiceMeshOptions = Omit<
  ConstructorParameters<typeof ServiceNetworkManager>[0],
  "transport"
> & {
  readonly dialer: Dialer;
};

const publishedPorts = countIndex(({ port, isNarrow }: PortRoute) => (isNarrow ? [] : [port]));

/** Connects services: the network manager routes each connection, and the transport carries it. */
export class ServiceMesh implements AsyncDisposable {
  readonly network: ServiceNetworkManager;
  readonly transport: LinkTransport;
  /** The connections of pods to the Kubernetes API, which would keep the process running. */
  readonly #apiClients = new Set<Socket>();

  constructor({ dialer, ...options }: ServiceMeshOptions) {
    this.transport = new LinkTransport({
      dialer,
      admit: (connection, nodes) => this.network.admit(connection, nodes),
    });
    this.network = new ServiceNetworkManager({ ...options, transport: this.transport });
  }

  async applyTable(
    table: IndexedTable,
    configuration: ProxyConfiguration,
    httpsPort: number | undefined,
  ): Promise<void> {
    this.transport.updateNodes(table.head);
    const discovery = discoveryOf(table);
    if (discovery === undefined || configuration.names === undefined) return;
    const { names, listenAddress, isEverywhere, edgePort, httpPort } = configuration;
    const bindsAllAddresses = isEverywhere === true || ["0.0.0.0", "::"].includes(listenAddress);
    const ports = [edgePort, httpPort, ...publishedPorts(table.ports).keys()];
    if (httpsPort !== undefined) ports.push(httpsPort);
    await this.network.apply(discovery, {
      ...names,
      passToApi: (socket) => this.#passToApi(socket, configuration.podApiSocketPath),
      host: isEverywhere === true ? undefined : listenAddress,
      publicAddress: bindsAllAddresses ? undefined : table.head.publicAddress,
      ownPorts: new Set(bindsAllAddresses ? ports : []),
    });
  }

  /**
   * Wraps a handler. Without a firewall, connections to `web:80` arrive at the proxy's own port 80.
   */
  intercept(serve: ServeSocket): ServeSocket {
    return (socket) =>
      this.network.take(socket) ? createPassiveConnection(socket) : serve(socket);
  }

  sweep(nowMs: number): void {
    this.network.sweep(nowMs);
    this.transport.sweep(nowMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.network.close({ isReplaced: false });
    this.transport[Symbol.dispose]();
    for (const socket of this.#apiClients) socket.destroy();
  }

  async #passToApi(socket: Socket, path: string | undefined): Promise<void> {
    this.#apiClients.add(socket);
    const daemon = path && (await connectUnix(path).catch(() => undefined));
    if (daemon) await relay(socket, daemon);
    else socket.destroy();
    this.#apiClients.delete(socket);
  }
}

function createPassiveConnection(socket: Socket): ServedConnection {
  const noop = () => undefined;
  return {
    drain: noop,
    drainForShutdown: noop,
    checkDeadline: noop,
    destroy: () => socket.destroy(),
  };
}
