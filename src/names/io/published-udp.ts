import { networkInterfaces } from "node:os";
import type { PortProblem } from "../../cluster/index.ts";
import type { Directory } from "../directory.ts";
import type { Door } from "../wiring.ts";
import { type Datagram, Doors } from "./doors.ts";

/** `at` is where it arrived, `door` that of the service which has published the port. */
type OnDatagram = (datagram: Datagram, at: Door, door: Door) => void;

/** The UDP ports that answer on every node. They need neither route nor rules. */
export class PublishedUdp implements Disposable {
  readonly #doors: Doors;
  #targets: ReadonlyMap<number, Door & { readonly service: string }> = new Map();
  #problems: readonly PortProblem[] = [];

  constructor(onDatagram: OnDatagram) {
    const pass = (datagram: Datagram, at: Door) => {
      const door = this.#targets.get(at.port);
      if (door !== undefined) onDatagram(datagram, at, door);
    };
    this.#doors = new Doors(
      { onConnection: (socket) => socket.destroy(), onDatagram: pass },
      { areMoved: false },
    );
  }

  get problems(): readonly PortProblem[] {
    return this.#problems;
  }

  /** Called again, it follows the addresses of the machine and tries what could not be bound. */
  async apply({ table }: Directory, host: string | undefined): Promise<void> {
    this.#targets = new Map(
      table.services.flatMap(({ key: service, address, published = [] }) =>
        published.map(({ port, target }) => [
          port,
          { protocol: "udp", address, port: target, service },
        ]),
      ),
    );
    const ports = [...this.#targets.keys()];
    const hosts = ports.length === 0 ? [] : addressesFor(host);
    const { failures, closeOthers } = await this.#doors.open(
      ports.flatMap((port) => hosts.map((address) => ({ protocol: "udp", address, port }))),
    );
    closeOthers();
    const problems = failures.map(({ door: { address, port }, reason }) => ({
      port,
      message: `Port ${port}/udp on ${address}, wanted by service ${this.#targets.get(port)?.service}, cannot be bound: ${reason}. Free it, or publish another.`,
    }));
    this.#problems = [...new Map(problems.map((each) => [each.port, each])).values()];
  }

  [Symbol.dispose](): void {
    this.#doors[Symbol.dispose]();
  }
}

/** A socket for each: one for all would answer from whichever address the kernel likes best. */
function addressesFor(host: string | undefined): readonly string[] {
  if (host !== undefined && host !== "0.0.0.0" && host !== "::") return [host];
  return Object.values(networkInterfaces())
    .flatMap((addresses = []) => addresses)
    .filter(({ family, scopeid }) => family === "IPv4" || (host !== "0.0.0.0" && scopeid === 0))
    .map(({ address }) => address);
}
