// The sockets on which the proxy accepts traffic for virtual IPs.

import type { Socket as DatagramSocket, RemoteInfo } from "node:dgram";
import type { AddressInfo, Server, Socket } from "node:net";
import { codeOf, messageOf } from "../../../lib/index.ts";
import type { NatPlan, ServiceAddressPort } from "../nat-plan.ts";
import { listenTcp, listenUdp } from "./listen.ts";
import { resolverLockPort } from "./resolver-lock.ts";

/**
 * Above the ephemeral range. No attempt maps a port to itself, since the rules reject traffic that
 * was not translated.
 */
const listenerPorts = { first: resolverLockPort + 1, count: 997, tries: 16 };

/** The port range that the proxy uses for service connections. `end` is exclusive. */
export const serviceListenerPorts = {
  first: resolverLockPort,
  end: listenerPorts.first + listenerPorts.count,
};

export type Datagram = {
  readonly socket: DatagramSocket;
  readonly message: Buffer;
  readonly from: RemoteInfo;
};

export type ListenerHandler = {
  /** The socket's local address is the virtual IP that the client connected to. */
  readonly onConnection: (socket: Socket, port: number) => void;
  readonly onDatagram: (datagram: Datagram, servicePort: ServiceAddressPort) => void;
};

type Listener = { readonly port: number; readonly socket: Server | DatagramSocket };

export type OpenedListeners = {
  readonly servicePorts: NatPlan["servicePorts"];
  readonly failures: readonly {
    readonly servicePort: ServiceAddressPort;
    readonly reason: string;
    readonly error: unknown;
  }[];
  /** Closes the listeners that are no longer needed. Call it once no rule points to them. */
  readonly closeUnused: () => void;
};

export class ServiceListeners implements Disposable {
  readonly #handler: ListenerHandler;
  readonly #isRedirected: boolean;
  readonly #listeners = new Map<string, Listener>();

  /** `isRedirected`: the firewall rewrites destination ports. Otherwise the real port is bound. */
  constructor(handler: ListenerHandler, { isRedirected }: { readonly isRedirected: boolean }) {
    this.#handler = handler;
    this.#isRedirected = isRedirected;
  }

  async open(desired: readonly ServiceAddressPort[]): Promise<OpenedListeners> {
    const servicePorts: NatPlan["servicePorts"][number][] = [];
    const failures: OpenedListeners["failures"][number][] = [];
    const keys = new Set<string>();
    for (const servicePort of desired) {
      const key = `${servicePort.protocol} ${this.#bindAddress(servicePort)} ${servicePort.port}`;
      keys.add(key);
      try {
        const listener = this.#listeners.get(key) ?? (await this.#listen(servicePort));
        this.#listeners.set(key, listener);
        servicePorts.push({ ...servicePort, listener: listener.port });
      } catch (error) {
        failures.push({ servicePort, reason: describeBindError(error), error });
      }
    }
    return { servicePorts, failures, closeUnused: () => this.#closeExcept(keys) };
  }

  [Symbol.dispose](): void {
    this.#closeExcept(new Set());
  }

  #closeExcept(keys: ReadonlySet<string>): void {
    for (const [key, { socket }] of this.#listeners) {
      if (keys.has(key)) continue;
      this.#listeners.delete(key);
      socket.close();
    }
  }

  /** One TCP listener serves all addresses. Datagrams do not reveal their destination address. */
  #bindAddress({ protocol, address }: ServiceAddressPort): string {
    return this.#isRedirected && protocol === "tcp" ? "0.0.0.0" : address;
  }

  /**
   * Picks the same port as before a restart, since conntrack keeps a UDP flow's translation for as
   * long as the client sends.
   */
  async #listen(servicePort: ServiceAddressPort): Promise<Listener> {
    if (!this.#isRedirected) return await this.#listenAt(servicePort, servicePort.port);
    const { first, count, tries } = listenerPorts;
    for (let i = 0; i < tries; i += 1) {
      try {
        return await this.#listenAt(servicePort, first + ((servicePort.port + i * 61) % count));
      } catch (error) {
        if (codeOf(error) !== "EADDRINUSE") throw error;
      }
    }
    return await this.#listenAt(servicePort, 0);
  }

  async #listenAt(servicePort: ServiceAddressPort, port: number): Promise<Listener> {
    const { onConnection, onDatagram } = this.#handler;
    if (servicePort.protocol === "tcp") {
      const server = await listenTcp(this.#bindAddress(servicePort), port);
      server.on("connection", (accepted) => onConnection(accepted, servicePort.port));
      return { socket: server, port: (server.address() as AddressInfo).port };
    }
    const socket = await listenUdp(servicePort.address, port);
    socket.on("message", (message, from) => {
      // Nothing can be sent to port 0.
      if (from.port !== 0) onDatagram({ socket, message, from }, servicePort);
    });
    return { socket, port: socket.address().port };
  }
}

function describeBindError(error: unknown): string {
  const code = codeOf(error);
  if (code === "EADDRINUSE") return "another program on this host is using the port";
  return code === "EACCES" ? "only root may bind the port" : messageOf(error);
}
