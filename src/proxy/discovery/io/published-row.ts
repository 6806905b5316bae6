import { setImmediate as nextTurn } from "node:timers/promises";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { portsText } from "../../../model/spec/network/port-address.ts";
import type { PortProblem } from "../../../model/state/index.ts";
import type { Opening } from "../name-table.ts";
import { isAbsentAddress } from "../openings.ts";
import type { Door } from "../wiring.ts";
import { Doors, type Opened } from "./doors.ts";
import type { Reception } from "./reception.ts";

/** So many are bound in one turn: traffic goes on in between. */
const batchSize = 256;

export type PublishedKeeper = Pick<Reception, "onPublished" | "onPublishedConnection">;

/** Published ports, the host that they are bound on, and the service behind them with its address. */
export type Row = Opening & {
  readonly host: string;
  readonly service: string;
  readonly to: string;
};

/** The sockets of ports that follow each other. */
export class PublishedRow implements Disposable {
  readonly #row: Row;
  readonly #doors: Doors;
  #closed: readonly Door[];

  constructor(row: Row, keeper: PublishedKeeper) {
    const { protocol, host, port, target, count, to } = row;
    const behind = (at: number): Door => ({ protocol, address: to, port: target + at - port });
    this.#row = row;
    this.#closed = Array.from({ length: count }, (_, i) => ({
      protocol,
      address: host,
      port: port + i,
    }));
    this.#doors = new Doors(
      {
        onConnection: (socket, at) => keeper.onPublishedConnection(socket, behind(at)),
        onDatagram: (datagram, at) => keeper.onPublished(datagram, at, behind(at.port)),
      },
      { areMoved: false },
    );
  }

  /** Binds those that are not bound yet. An address that the machine lacks is no problem. */
  async open(): Promise<PortProblem | undefined> {
    const failures: Opened["failures"][number][] = [];
    for (let at = 0; at < this.#closed.length; at += batchSize) {
      if (at > 0) await nextTurn();
      for (const door of this.#closed.slice(at, at + batchSize)) {
        const [failure] = (await this.#doors.open([door])).failures;
        if (failure === undefined) continue;
        if (isAbsentAddress(failure.error)) return undefined;
        failures.push(failure);
      }
    }
    this.#closed = failures.map(({ door }) => door);
    const [first, ...more] = failures;
    if (first === undefined) return undefined;
    const others = more.length === 0 ? "" : `. Nor can ${more.length} more of its range`;
    const why = { cause: `${first.reason}${others}`, remedy: "Free it, or publish another." };
    return problemOf({ ...this.#row, port: first.door.port, count: 1 }, why);
  }

  [Symbol.dispose](): void {
    this.#doors[Symbol.dispose]();
  }
}

export function problemOf(
  { protocol, address, host, port, count, service }: Row,
  { cause, remedy }: { readonly cause: string; readonly remedy: string },
): PortProblem {
  return {
    port,
    ...(protocol === "udp" && { protocol }),
    ...(address && { address }),
    ...nodeWarning(
      "port_closed",
      `Port ${portsText(port, count)}/${protocol} on ${host}, wanted by service ${service}, cannot be bound: ${cause}`,
      { remedy, service },
    ),
  };
}
