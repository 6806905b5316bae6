// The sockets on which the proxy accepts traffic for virtual IPs.

import type { Socket as DatagramSocket, RemoteInfo } from "node:dgram";
import type { AddressInfo, Server, Socket } from "node:net";
import { codeOf, messageOf } from "../../../lib/index.ts";
import type { Door, Wiring } from "../wiring.ts";
import { listenTcp, listenUdp } from "./listen.ts";
import { seatPort } from "./seat.ts";

/**
 * Above the ephemeral range. No attempt maps a port to itself, since the rules reject traffic that
 * was not translated.
 */
const listenerPorts = { first: seatPort + 1, count: 997, tries: 16 };

/** The port range that the proxy uses for service connections. `end` is exclusive. */
export const doorPorts = { first: seatPort, end: listenerPorts.first + listenerPorts.count };

export type Datagram = {
  readonly socket: DatagramSocket;
  readonly message: Buffer;
  readonly from: RemoteInfo;
};

export type DoorKeeper = {
  /** The socket's local address is the virtual IP that the client connected to. */
  readonly onConnection: (socket: Socket, port: number) => void;
  readonly onDatagram: (datagram: Datagram, door: Door) => void;
};

type Listener = { readonly port: number; readonly socket: Server | DatagramSocket };

export type Opened = {
  readonly doors: Wiring["doors"];
  readonly failures: readonly {
    readonly door: Door;
    readonly reason: string;
    readonly error: unknown;
  }[];
  /** Closes the listeners that are no longer needed. Call it once no rule points to them. */
  readonly closeOthers: () => void;
};

export class Doors implements Disposable {
  readonly #keeper: DoorKeeper;
  readonly #areMoved: boolean;
  readonly #listeners = new Map<string, Listener>();

  /** `isRedirected`: the firewall rewrites destination ports. Otherwise the real port is bound. */
  constructor(keeper: DoorKeeper, { areMoved }: { readonly areMoved: boolean }) {
    this.#keeper = keeper;
    this.#areMoved = areMoved;
  }

  async open(wanted: readonly Door[]): Promise<Opened> {
    const doors: Wiring["doors"][number][] = [];
    const failures: Opened["failures"][number][] = [];
    const keys = new Set<string>();
    for (const door of wanted) {
      const key = `${door.protocol} ${this.#hostOf(door)} ${door.port}`;
      keys.add(key);
      try {
        const listener = this.#listeners.get(key) ?? (await this.#listen(door));
        this.#listeners.set(key, listener);
        doors.push({ ...door, listener: listener.port });
      } catch (error) {
        failures.push({ door, reason: reasonOf(error), error });
      }
    }
    return { doors, failures, closeOthers: () => this.#closeBut(keys) };
  }

  [Symbol.dispose](): void {
    this.#closeBut(new Set());
  }

  #closeBut(keys: ReadonlySet<string>): void {
    for (const [key, { socket }] of this.#listeners) {
      if (keys.has(key)) continue;
      this.#listeners.delete(key);
      socket.close();
    }
  }

  /** One TCP listener serves all addresses. Datagrams do not reveal their destination address. */
  #hostOf({ protocol, address }: Door): string {
    return this.#areMoved && protocol === "tcp" ? "0.0.0.0" : address;
  }

  /**
   * Picks the same port as before a restart, since conntrack keeps a UDP flow's translation for as
   * long as the client sends.
   */
  async #listen(door: Door): Promise<Listener> {
    if (!this.#areMoved) return await this.#listenAt(door, door.port);
    const { first, count, tries } = listenerPorts;
    for (let i = 0; i < tries; i += 1) {
      try {
        return await this.#listenAt(door, first + ((door.port + i * 61) % count));
      } catch (error) {
        if (codeOf(error) !== "EADDRINUSE") throw error;
      }
    }
    return await this.#listenAt(door, 0);
  }

  async #listenAt(door: Door, port: number): Promise<Listener> {
    const { onConnection, onDatagram } = this.#keeper;
    if (door.protocol === "tcp") {
      const server = await listenTcp(this.#hostOf(door), port);
      server.on("connection", (accepted) => onConnection(accepted, door.port));
      return { socket: server, port: (server.address() as AddressInfo).port };
    }
    const socket = await listenUdp(door.address, port);
    socket.on("message", (message, from) => {
      // Nothing can be sent to port 0.
      if (from.port !== 0) onDatagram({ socket, message, from }, door);
    });
    return { socket, port: socket.address().port };
  }
}

function reasonOf(error: unknown): string {
  const code = codeOf(error);
  if (code === "EADDRINUSE") return "another program on this host is using the port";
  return code === "EACCES" ? "only root may bind the port" : messageOf(error);
}
