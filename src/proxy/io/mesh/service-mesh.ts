import type { Socket } from "node:net";
import type { ProxyConfiguration } from "../../control-protocol.ts";
import type { DiscoveryTable } from "../../discovery/index.ts";
import { ServiceNetworkManager } from "../../discovery/io/service-network-manager.ts";
import type { RouteTable } from "../../route-table.ts";
import type { ServedConnection, ServeSocket } from "../listeners/tcp-listener.ts";
import type { Dialer } from "../upstream/dialer.ts";
import { LinkTransport } from "./link-transport.ts";

type ServiceMeshOptions = Omit<
  ConstructorParameters<typeof ServiceNetworkManager>[0],
  "transport"
> & {
  readonly dialer: Dialer;
};

/** Connects services: the network manager routes each connection, and the transport carries it. */
export class ServiceMesh implements AsyncDisposable {
  readonly network: ServiceNetworkManager;
  readonly transport: LinkTransport;
  readonly #gc = new TableGcScheduler();

  constructor({ dialer, ...options }: ServiceMeshOptions) {
    this.transport = new LinkTransport({
      dialer,
      admit: (connection, nodes) => this.network.admit(connection, nodes),
    });
    this.network = new ServiceNetworkManager({ ...options, transport: this.transport });
  }

  async applyTable(
    table: RouteTable,
    configuration: ProxyConfiguration,
    httpsPort: number | undefined,
  ): Promise<void> {
    this.transport.updateNodes(table);
    if (table.names === undefined || configuration.names === undefined) return;
    this.#gc.add(table.names, performance.now());
    const { names, listenAddress, isEverywhere, edgePort, httpPort } = configuration;
    const bindsAllAddresses = isEverywhere === true || ["0.0.0.0", "::"].includes(listenAddress);
    const ports = [edgePort, httpPort, ...table.publishedPorts.map(({ port }) => port)];
    if (httpsPort !== undefined) ports.push(httpsPort);
    await this.network.apply(table.names, {
      ...names,
      host: isEverywhere === true ? undefined : listenAddress,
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
    this.#gc.sweep(nowMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.network.close({ isReplaced: false });
    this.transport[Symbol.dispose]();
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

/** Tables with this many tasks in total leave about 10 MB of garbage. */
const gcThresholdTasks = 3_000;
const quietMs = 4_000;
/** A collection pauses all traffic for about 50 ms. */
const minIntervalMs = 60_000;

/**
 * Forces a garbage collection after a burst of large route tables, to return memory to the OS.
 * Each table turns the previous one into garbage, and V8 keeps the heap that a burst made it grow.
 * Lower heap limits would also prevent that, but would slow down every request.
 */
class TableGcScheduler {
  #tasks = 0;
  #dueAtMs = 0;

  add({ services }: DiscoveryTable, nowMs: number): void {
    for (const { tasks } of services) this.#tasks += tasks.length;
    this.#dueAtMs = Math.max(this.#dueAtMs, nowMs + quietMs);
  }

  sweep(nowMs: number): void {
    if (this.#tasks < gcThresholdTasks || nowMs < this.#dueAtMs) return;
    this.#tasks = 0;
    this.#dueAtMs = nowMs + minIntervalMs;
    globalThis.gc?.({ type: "major", flavor: "last-resort" });
  }
}
