import type { Socket as DatagramSocket, RemoteInfo } from "node:dgram";
import type { AddressInfo, Server, Socket } from "node:net";
import { codeOf, messageOf } from "../../../lib/index.ts";
import type { Door, Wiring } from "../wiring.ts";
import { listenTcp, listenUdp } from "./listen.ts";
import { seatPort } from "./seat.ts";

/**
 * Above those that the kernel gives to outgoing connections. No try gives a door its own number:
 * that would be no translation, and the rules would refuse it.
 */
const listenerPorts = { first: seatPort + 1, count: 997, tries: 16 };

/** Where the ports that the proxy needs for calls between services begin, and where they are over. */
export const doorPorts = { first: seatPort, end: listenerPorts.first + listenerPorts.count };

export type Datagram = {
  readonly socket: DatagramSocket;
  readonly message: Buffer;
  readonly from: RemoteInfo;
};

export type DoorKeeper = {
  /** The address that was called is the socket's own. */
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
  /** Closes those that are wanted no more: once no rule leads to them. */
  readonly closeOthers: () => void;
};

/** The sockets at which the proxy takes calls. */
export class Doors implements Disposable {
  readonly #keeper: DoorKeeper;
  readonly #areMoved: boolean;
  readonly #listeners = new Map<string, Listener>();

  /** `areMoved`: a firewall moves the port of each call. Else the very port is listened on. */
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

  /** A connection tells which address was called, so one listener does for all. A datagram does not. */
  #hostOf({ protocol, address }: Door): string {
    return this.#areMoved && protocol === "tcp" ? "0.0.0.0" : address;
  }

  /**
   * The same port as before a restart: the kernel remembers where it has moved a flow of datagrams
   * to, for as long as its caller goes on sending.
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
  if (code === "EADDRINUSE") return "another program of the machine has that port";
  return code === "EACCES" ? "only root may listen on that port" : messageOf(error);
}
