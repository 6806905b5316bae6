import type { Socket } from "node:net";
import type { ProxyConfiguration } from "../../control-protocol.ts";
import { Switchboard } from "../../discovery/io/switchboard.ts";
import type { RouteTable } from "../../route-table.ts";
import type { ServedConnection, ServeSocket } from "../listeners/tcp-listener.ts";
import { TableGarbage } from "../table-garbage.ts";
import type { Dialer } from "../upstream/dialer.ts";
import { CallCarrier } from "./call-carrier.ts";

type ServiceCallsOptions = Omit<ConstructorParameters<typeof Switchboard>[0], "carrier"> & {
  readonly dialer: Dialer;
};

/** Connects services: the network manager routes each connection, and the transport carries it. */
export class ServiceCalls implements AsyncDisposable {
  readonly switchboard: Switchboard;
  readonly carrier: CallCarrier;
  readonly #garbage = new TableGarbage();

  constructor({ dialer, ...options }: ServiceCallsOptions) {
    this.carrier = new CallCarrier({
      dialer,
      admit: (call, nodes) => this.switchboard.admit(call, nodes),
    });
    this.switchboard = new Switchboard({ ...options, carrier: this.carrier });
  }

  async goBy(
    table: RouteTable,
    configuration: ProxyConfiguration,
    httpsPort: number | undefined,
  ): Promise<void> {
    this.carrier.noteNodes(table);
    if (table.names === undefined || configuration.names === undefined) return;
    this.#garbage.add(table.names, performance.now());
    const { names, listenAddress, isEverywhere, edgePort, httpPort } = configuration;
    const hasAll = isEverywhere === true || ["0.0.0.0", "::"].includes(listenAddress);
    const ports = [edgePort, httpPort, ...table.publishedPorts.map(({ port }) => port)];
    if (httpsPort !== undefined) ports.push(httpsPort);
    await this.switchboard.apply(table.names, {
      ...names,
      host: isEverywhere === true ? undefined : listenAddress,
      ownPorts: new Set(hasAll ? ports : []),
    });
  }

  /**
   * Wraps a handler. Without a firewall, connections to `web:80` arrive at the proxy's own port 80.
   */
  before(serve: ServeSocket): ServeSocket {
    return (socket) => (this.switchboard.take(socket) ? handedOver(socket) : serve(socket));
  }

  sweep(nowMs: number): void {
    this.switchboard.sweep(nowMs);
    this.carrier.sweep(nowMs);
    this.#garbage.sweep(nowMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.switchboard.close({ isReplaced: false });
    this.carrier[Symbol.dispose]();
  }
}

function handedOver(socket: Socket): ServedConnection {
  const nothing = () => undefined;
  return {
    drain: nothing,
    drainSoon: nothing,
    checkDeadline: nothing,
    destroy: () => socket.destroy(),
  };
}
