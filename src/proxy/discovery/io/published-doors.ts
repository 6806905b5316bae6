// Binds published UDP ports and large port ranges, within the file descriptor limit.

import { readFile } from "node:fs/promises";
import { networkInterfaces } from "node:os";
import type { PortProblem } from "../../../model/state/index.ts";
import type { Directory } from "../directory.ts";
import type { Opening } from "../name-table.ts";
import { openingsOf } from "../openings.ts";
import { doorPorts } from "./doors.ts";
import { type PublishedKeeper, PublishedRow, problemOf, type Row } from "./published-row.ts";

/** Share of the file descriptor limit that listeners may use. The rest is for connections. */
const socketShare = 3 / 4;

/** These listeners need neither the local route nor firewall rules. */
export class PublishedDoors implements Disposable {
  readonly #keeper: PublishedKeeper;
  readonly #open = new Map<string, PublishedRow>();
  #filesMax: number | undefined;
  #problems: readonly PortProblem[] = [];

  constructor(keeper: PublishedKeeper) {
    this.#keeper = keeper;
  }

  get problems(): readonly PortProblem[] {
    return this.#problems;
  }

  /** Each call picks up changed host addresses and retries failed binds. */
  async apply(directory: Directory, host: string | undefined): Promise<void> {
    const wanted = new Map(rowsOf(directory, host).map((row) => [JSON.stringify(row), row]));
    this.#filesMax ??= await openFilesMax();
    let room = this.#filesMax * socketShare;
    // Close first, since a port that moves to another address may conflict with its old socket.
    for (const [key, open] of this.#open) {
      room -= wanted.get(key)?.count ?? 0;
      if (!wanted.has(key) && this.#open.delete(key)) open[Symbol.dispose]();
    }
    const noRoom = {
      cause: `the proxy is limited to ${this.#filesMax} open files`,
      remedy: "Raise LimitNOFILE, or publish fewer ports.",
    };
    const problems = new Map<string, PortProblem>();
    for (const [key, row] of wanted) {
      if (!this.#open.has(key) && row.count <= room) {
        room -= row.count;
        this.#open.set(key, new PublishedRow(row, this.#keeper));
      }
      const problem = await (this.#open.get(key)?.open() ?? problemOf(row, noRoom));
      if (problem) problems.set(`${row.protocol} ${row.address} ${problem.port}`, problem);
    }
    this.#problems = [...problems.values()];
  }

  [Symbol.dispose](): void {
    for (const open of this.#open.values()) open[Symbol.dispose]();
    this.#open.clear();
  }
}

function rowsOf({ table }: Directory, listenHost: string | undefined): readonly Row[] {
  let addresses: readonly string[] | undefined;
  const hostsOf = ({ address, count }: Opening, { port }: Opening): readonly string[] => {
    if (address !== undefined) return [address];
    addresses ??= addressesFor(listenHost);
    // A wildcard socket replies from whichever address the kernel picks, and blocks the port for
    // service listeners. Large ranges accept the former, or they would need too many sockets.
    if (count === 1 || (doorPorts.first <= port && port < doorPorts.end)) return addresses;
    return [listenHost ?? (addresses.includes("::1") ? "::" : "0.0.0.0")];
  };
  return table.services.flatMap((service) =>
    openingsOf(service).flatMap((whole) =>
      cutAtDoors(whole).flatMap((part) =>
        hostsOf(whole, part).map((host) => ({
          ...part,
          host,
          service: service.key,
          to: service.address,
        })),
      ),
    ),
  );
}

/** Splits a range into the parts below, within and above the service listener ports. */
function cutAtDoors(opening: Opening): readonly Opening[] {
  const { port: first, target, count } = opening;
  const end = first + count;
  const starts = [
    first,
    ...[doorPorts.first, doorPorts.end].filter((at) => first < at && at < end),
  ];
  return starts.map((port, i) => ({
    ...opening,
    port,
    target: target + port - first,
    count: (starts[i + 1] ?? end) - port,
  }));
}

function addressesFor(host: string | undefined): readonly string[] {
  if (host !== undefined && host !== "0.0.0.0" && host !== "::") return [host];
  return Object.values(networkInterfaces())
    .flatMap((addresses = []) => addresses)
    .filter(({ family, scopeid }) => family === "IPv4" || (host !== "0.0.0.0" && scopeid === 0))
    .map(({ address }) => address);
}

async function openFilesMax(): Promise<number> {
  const limits = await readFile("/proc/self/limits", "utf8").catch(() => "");
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity);
}
