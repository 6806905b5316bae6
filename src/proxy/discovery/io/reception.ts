// Identifies the source of incoming traffic, then sends DNS queries to the resolver and forwards
// service connections.

import type { Socket } from "node:net";
import { Cell, type ReadableCell } from "../../../lib/index.ts";
import { isInRange } from "../../../model/state/index.ts";
import type { Directory } from "../directory.ts";
import { lookUp, lookUpFrom } from "../look-up.ts";
import type { RefusalCounts } from "../refusal-counts.ts";
import type { Resolution } from "../resolution.ts";
import type { Door } from "../wiring.ts";
import type { Calls, Origin } from "./calls.ts";
import { DnsServer } from "./dns/dns-server.ts";
import { untilKnown, whoIs } from "./dns/known-names.ts";
import type { Datagram, DoorKeeper } from "./doors.ts";
import { ignore } from "./listen.ts";
import { knockerOf } from "./local-range.ts";
import { Flows } from "./netfilter/flows.ts";
import type { Plumbing } from "./plumbing.ts";

/** A container runs before the engine reports its address. DNS clients wait five seconds. */
const newcomerMs = 4_000;
/** Each connection uses at most two file descriptors. No single source may use them all. */
const connectionsMax = 20_000;
const connectionsPerCallerMax = 10_000;

type ReceptionOptions = {
  readonly calls: Calls;
  /** The table that the firewall rules reflect, so that a resolved address is usable at once. */
  readonly wired: ReadableCell<Directory | undefined>;
  readonly refusals: RefusalCounts;
  readonly machine: () => Pick<Plumbing, "resolver" | "isOnBridge"> | undefined;
};

export class Reception implements DoorKeeper, Disposable {
  /** The number of open connections. */
  readonly connections = new Cell(0);
  readonly #options: ReceptionOptions;
  readonly #bySource = new Map<string, number>();
  readonly #flows = new Flows();
  /** Separate, so that an external flood cannot evict flows between services. */
  readonly #publishedFlows = new Flows();
  readonly #dns: DnsServer;

  constructor(options: ReceptionOptions) {
    this.#options = options;
    this.#dns = new DnsServer({
      resolve: (name, source) => this.#resolve(name, source),
      isOwn: (address) => address === options.machine()?.resolver,
    });
  }

  readonly onConnection = (socket: Socket, port: number): void => {
    socket.on("error", ignore);
    const [address, source] = [plain(socket.localAddress), plain(socket.remoteAddress)];
    const directory = this.#options.wired.get();
    // Until a table is applied, an earlier proxy's rules may point to the wrong listener.
    if (directory === undefined || !this.#isInside(directory, source)) socket.resetAndDestroy();
    else if (address !== this.#options.machine()?.resolver)
      void this.#connect(socket, source, { protocol: "tcp", address, port });
    else if (source === knockerOf(directory.table.range)) socket.end("\n", () => socket.destroy());
    else this.#dns.serveStream(socket);
  };

  readonly onDatagram = (datagram: Datagram, door: Door): void => {
    const { socket, message, from } = datagram;
    const { calls, machine } = this.#options;
    if (door.address === machine()?.resolver) {
      this.#dns.serveDatagram(socket, message, from);
      return;
    }
    this.#flows.pass(`${door.address} ${door.port}`, datagram, async (listener) => {
      const origin = await this.#originOf(from.address);
      return origin && (await calls.openFlow(origin, door, listener));
    });
  };

  readonly onPublished = (datagram: Datagram, at: Door, door: Door): void => {
    this.#publishedFlows.pass(
      `${at.address} ${at.port} ${door.address} ${door.port}`,
      datagram,
      (listener) => this.#options.calls.openFlow("outside", door, listener),
    );
  };

  /** All external clients count as one source, which reserves capacity for service connections. */
  readonly onPublishedConnection = (socket: Socket, door: Door): void => {
    void this.#connect(socket.on("error", ignore), "outside", door);
  };

  /** Whether a connection to one of the proxy's ports was addressed to a virtual IP. */
  isCall({ localAddress }: Socket): boolean {
    const directory = this.#options.wired.get();
    return directory !== undefined && isInRange(directory.range, plain(localAddress));
  }

  sweep(nowMs: number): void {
    this.#flows.sweep(nowMs);
    this.#publishedFlows.sweep(nowMs);
  }

  [Symbol.dispose](): void {
    for (const part of [this.#flows, this.#publishedFlows, this.#dns]) part[Symbol.dispose]();
  }

  async #connect(socket: Socket, source: string, door: Door): Promise<void> {
    const hasRoom =
      this.#count(source, 1) <= connectionsPerCallerMax && this.connections.get() <= connectionsMax;
    const leave = () => void this.#count(source, -1);
    const find = () => (source === "outside" ? source : this.#originOf(source));
    const origin = hasRoom ? await find() : undefined;
    if (origin !== undefined && (await this.#options.calls.connect(socket, origin, door, leave)))
      return;
    leave();
    if (!socket.destroyed) socket.resetAndDestroy();
  }

  #count(source: string, change: number): number {
    const count = (this.#bySource.get(source) ?? 0) + change;
    if (count === 0) this.#bySource.delete(source);
    else this.#bySource.set(source, count);
    this.connections.set(this.connections.get() + change);
    return count;
  }

  #isInside(directory: Directory, source: string): boolean {
    return (
      whoIs(directory, source) !== undefined || this.#options.machine()?.isOnBridge(source) === true
    );
  }

  async #originOf(source: string): Promise<Exclude<Origin, "outside"> | undefined> {
    const { wired } = this.#options;
    const now = wired.get();
    const known = now && whoIs(now, source);
    if (now !== undefined && (known !== undefined || !this.#isInside(now, source))) return known;
    await untilKnown(wired, (next) => whoIs(next, source) !== undefined, newcomerMs);
    const later = wired.get();
    return later && whoIs(later, source);
  }

  async #resolve(name: string, source: string): Promise<Resolution> {
    const { wired, refusals } = this.#options;
    const origin = await this.#originOf(plain(source));
    const directory = wired.get();
    // A container that is still unknown will retry. Many programs treat an error as final.
    if (origin === undefined || directory === undefined) return { kind: "ignored" };
    const asker = origin === "machine" ? undefined : origin.service;
    let found =
      origin === "machine" ? lookUp(directory, asker, name) : lookUpFrom(directory, origin, name);
    if (found.kind === "failure") {
      await untilKnown(wired, (next) => lookUp(next, asker, name).kind !== "failure", newcomerMs);
      found = lookUp(wired.get() ?? directory, asker, name);
    }
    if (found.hidden !== undefined && asker !== undefined) {
      refusals.add({ from: asker.key, to: found.hidden.key, why: "no_common_network" });
    }
    return found;
  }
}

/** Strips the prefix that an IPv6 listener adds to IPv4 addresses. */
function plain(address = ""): string {
  return address.startsWith("::ffff:") ? address.slice("::ffff:".length) : address;
}
