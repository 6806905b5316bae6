// The sockets on which the proxy accepts traffic for virtual IPs.

import type { Socket as DatagramSocket, RemoteInfo } from "node:dgram";
import type { AddressInfo, Server, Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { countIndex } from "../../../lib/map-index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import type { NatPlan, ServiceAddressPort } from "../nat-plan.ts";
import type { NatInputs } from "../plan-nat.ts";
import { listenTcp, listenUdp } from "./listen.ts";
import { resolverLockPort } from "./resolver-lock.ts";

/**
 * Above the ephemeral range. No attempt maps a port to itself, since the rules reject traffic that
 * was not translated.
 */
const listenerPorts = { first: resolverLockPort + 1, count: 997, tries: 16 };

/** Most ports share an open listener, so nothing else would interrupt a large table. */
const portsPerTurn = 1_000;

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

export type BindFailure = {
  readonly servicePort: ServiceAddressPort;
  readonly reason: string;
  readonly error: unknown;
};

export type ListenFailure = BindFailure & { readonly owner: string };

export class ServiceListeners implements Disposable {
  readonly #handler: ListenerHandler;
  readonly #isRedirected: boolean;
  readonly #listeners = new Map<string, Listener>();
  #ports: NatInputs["ports"] = new Map();
  readonly #countUsers = countIndex((ports: readonly ServiceAddressPort[]) =>
    ports.map((port) => this.#listenerKey(port)),
  );
  /** Listeners that may have lost their last user. */
  readonly #released = new Set<string>();

  /** `isRedirected`: the firewall rewrites destination ports. Otherwise the real port is bound. */
  constructor(handler: ListenerHandler, { isRedirected }: { readonly isRedirected: boolean }) {
    this.#handler = handler;
    this.#isRedirected = isRedirected;
  }

  /** The ports that have a listener, by owner. */
  get ports(): NatInputs["ports"] {
    return this.#ports;
  }

  /** Opens a listener unless one exists, and returns its port. */
  async bind(servicePort: ServiceAddressPort): Promise<number | BindFailure> {
    const key = this.#listenerKey(servicePort);
    try {
      const listener = this.#listeners.get(key) ?? (await this.#listen(servicePort));
      this.#listeners.set(key, listener);
      return listener.port;
    } catch (error) {
      return { servicePort, reason: describeBindError(error), error };
    }
  }

  /** Replaces the ports of the given owners. */
  async open(
    desired: Iterable<readonly [string, readonly ServiceAddressPort[]]>,
  ): Promise<readonly ListenFailure[]> {
    const ports = editMap(this.#ports);
    const failures: ListenFailure[] = [];
    let portsInTurn = 0;
    for (const [owner, servicePorts] of desired) {
      if (portsInTurn >= portsPerTurn) {
        await nextTurn();
        portsInTurn = 0;
      }
      portsInTurn += servicePorts.length;
      const opened: NatPlan["servicePorts"][number][] = [];
      for (const servicePort of servicePorts) {
        const listener = await this.bind(servicePort);
        if (typeof listener === "number") opened.push({ ...servicePort, listener });
        else failures.push({ ...listener, owner });
      }
      for (const old of ports.get(owner) ?? []) this.#released.add(this.#listenerKey(old));
      if (opened.length === 0) ports.delete(owner);
      else ports.set(owner, opened);
    }
    this.#ports = ports.finish();
    return failures;
  }

  /** Closes the listeners that are no longer needed. Call it once no rule points to them. */
  closeUnused(): void {
    this.#close(this.#released.difference(this.#countUsers(this.#ports)));
    this.#released.clear();
  }

  [Symbol.dispose](): void {
    this.#close(this.#listeners.keys());
  }

  #close(keys: Iterable<string>): void {
    for (const key of keys) {
      this.#listeners.get(key)?.socket.close();
      this.#listeners.delete(key);
    }
  }

  #listenerKey(servicePort: ServiceAddressPort): string {
    return `${servicePort.protocol} ${this.#bindAddress(servicePort)} ${servicePort.port}`;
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
