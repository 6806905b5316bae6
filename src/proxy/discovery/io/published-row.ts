// Listens on a range of consecutive published ports at one address.

import { setImmediate as nextTurn } from "node:timers/promises";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { formatPortRange } from "../../../model/spec/network/port-address.ts";
import type { PortProblem } from "../../../model/state/index.ts";
import type { Opening } from "../name-table.ts";
import { isAbsentAddress } from "../openings.ts";
import type { Door } from "../wiring.ts";
import { Doors, type Opened } from "./doors.ts";
import type { Reception } from "./reception.ts";

/** Ports bound per event loop turn, so that traffic continues in between. */
const batchSize = 256;

export type PublishedKeeper = Pick<Reception, "onPublished" | "onPublishedConnection">;

/** A published range, its bind address, and the target service with its virtual IP. */
export type Row = Opening & {
  readonly host: string;
  readonly service: string;
  readonly to: string;
};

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

  /** Binds the ports that are still unbound. An address that the host lacks is not an error. */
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
    const others =
      more.length === 0 ? "" : `. Binding also failed for ${more.length} more of its range`;
    const why = {
      cause: `${first.reason}${others}`,
      remedy: "Free the port, or publish a different one.",
    };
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
      `Port ${formatPortRange(port, count)}/${protocol} on ${host}, wanted by service ${service}, cannot be bound: ${cause}`,
      { remedy, service },
    ),
  };
}
