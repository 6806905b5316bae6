// Binds published UDP ports and large port ranges, within the file descriptor limit.

import { networkInterfaces } from "node:os";
import { readOpenFilesMax } from "../../../lib/io/read-file.ts";
import type { PublishedRange } from "../discovery-table.ts";
import { listPublishedRanges, selectPublishers } from "../published-ranges.ts";
import { compareServices, type ServiceDirectory } from "../service-directory.ts";
import type { BindProblem } from "./port-range-listener.ts";
import {
  PortRangeListener,
  type PublishedPortHandler,
  type RangeBinding,
  toBindProblem,
} from "./port-range-listener.ts";
import { serviceListenerPorts } from "./service-listeners.ts";

/** Share of the file descriptor limit that listeners may use. The rest is for connections. */
const socketShare = 3 / 4;

/** These listeners need neither the local route nor firewall rules. */
export class PublishedListeners implements Disposable {
  readonly #handler: PublishedPortHandler;
  readonly #open = new Map<string, PortRangeListener>();
  #filesMax: number | undefined;
  #problems: readonly BindProblem[] = [];

  constructor(handler: PublishedPortHandler) {
    this.#handler = handler;
  }

  get problems(): readonly BindProblem[] {
    return this.#problems;
  }

  /** Each call picks up changed host addresses and retries failed binds. */
  async apply(
    directory: ServiceDirectory,
    host: string | undefined,
    publicAddress?: string,
  ): Promise<void> {
    const desired = new Map(
      planBindings(directory, host, publicAddress).map((binding) => [
        JSON.stringify(binding),
        binding,
      ]),
    );
    this.#filesMax ??= readOpenFilesMax();
    let capacity = this.#filesMax * socketShare;
    // Close first, since a port that moves to another address may conflict with its old socket.
    for (const [key, open] of this.#open) {
      capacity -= desired.get(key)?.count ?? 0;
      if (!desired.has(key) && this.#open.delete(key)) open[Symbol.dispose]();
    }
    const overLimit = {
      cause: `the proxy is limited to ${this.#filesMax} open files`,
      remedy: "Raise LimitNOFILE, or publish fewer ports.",
    };
    const problems = new Map<string, BindProblem>();
    for (const [key, binding] of desired) {
      if (!this.#open.has(key) && binding.count <= capacity) {
        capacity -= binding.count;
        this.#open.set(key, new PortRangeListener(binding, this.#handler));
      }
      const problem = await (this.#open.get(key)?.open() ?? toBindProblem(binding, overLimit));
      if (problem) problems.set(`${binding.protocol} ${binding.address} ${problem.port}`, problem);
    }
    this.#problems = [...problems.values()];
  }

  [Symbol.dispose](): void {
    for (const open of this.#open.values()) open[Symbol.dispose]();
    this.#open.clear();
  }
}

function planBindings(
  { table }: ServiceDirectory,
  listenHost: string | undefined,
  publicAddress: string | undefined,
): readonly RangeBinding[] {
  let addresses: readonly string[] | undefined;
  const chooseHosts = (
    { address, count }: PublishedRange,
    { port }: PublishedRange,
  ): readonly string[] => {
    if (address !== undefined) return [address];
    if (listenHost !== undefined && publicAddress !== undefined) return [listenHost, publicAddress];
    addresses ??= listBindAddresses(listenHost);
    // A wildcard socket replies from whichever address the kernel picks, and blocks the port for
    // service listeners. Large ranges accept the former, or they would need too many sockets.
    if (count === 1 || (serviceListenerPorts.first <= port && port < serviceListenerPorts.end))
      return addresses;
    return [listenHost ?? (addresses.includes("::1") ? "::" : "0.0.0.0")];
  };
  return [...selectPublishers(table.services).values()].sort(compareServices).flatMap((service) =>
    listPublishedRanges(service)
      .filter(({ isWithheld }) => !isWithheld)
      .flatMap((whole) =>
        splitAtListenerPorts(whole).flatMap((part) =>
          chooseHosts(whole, part).map((host) => ({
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
function splitAtListenerPorts(range: PublishedRange): readonly PublishedRange[] {
  const { port: first, target, count } = range;
  const end = first + count;
  const starts = [
    first,
    ...[serviceListenerPorts.first, serviceListenerPorts.end].filter(
      (at) => first < at && at < end,
    ),
  ];
  return starts.map((port, i) => ({
    ...range,
    port,
    target: target + port - first,
    count: (starts[i + 1] ?? end) - port,
  }));
}

function listBindAddresses(host: string | undefined): readonly string[] {
  if (host !== undefined && host !== "0.0.0.0" && host !== "::") return [host];
  return Object.values(networkInterfaces())
    .flatMap((addresses = []) => addresses)
    .filter(({ family, scopeid }) => family === "IPv4" || (host !== "0.0.0.0" && scopeid === 0))
    .map(({ address }) => address);
}
