import { type NodeId, splitServiceKey, type TaskId } from "../../lib/index.ts";
import { type AddressRange, rangeOf } from "../../model/state/index.ts";
import {
  type NamedService,
  type NamedTask,
  type NameTable,
  type NodeRoute,
  type Protocol,
  ranks,
} from "./name-table.ts";
import { isPublished } from "./openings.ts";
import { type Barrier, barrierBetween } from "./reach.ts";

/** What a fixed address stands for: a service, or one of its places. */
export type Entry = {
  readonly address: string;
  readonly service: NamedService;
  readonly place?: string;
  readonly tasks: readonly NamedTask[];
};

export type Party = { readonly task: NamedTask; readonly service: NamedService };

/** A name table, sorted for the questions that are put to it with every call. */
export class Directory {
  readonly table: NameTable;
  readonly range: AddressRange;
  /** By fixed address. */
  readonly entries = new Map<string, Entry>();
  readonly tasks = new Map<TaskId, Party>();
  /** Those of this node, by their address on the bridge. */
  readonly containers = new Map<string, Party>();
  readonly nodes: ReadonlyMap<NodeId, NodeRoute>;
  /** By own name, and by any other that they have on some network. */
  readonly named = new Map<string, NamedService[]>();
  /** By the host name that an engine made up, or a template. */
  readonly hosts = new Map<string, Party[]>();
  /** By `NAMESPACE/NAME`. */
  readonly externals = new Map<string, string>();
  /** Services that have a task without a network of its own, by its node. */
  readonly #onMachine = new Map<NodeId, Set<NamedService>>();

  constructor(table: NameTable) {
    this.table = table;
    this.range = rangeOf(table.range);
    this.nodes = new Map(table.nodes.map((node) => [node.nodeId, node]));
    for (const service of table.services) {
      this.#enterAddresses(service);
      for (const task of service.tasks) this.#enterTask({ task, service });
      if (!service.isRemoved) this.#enterNames(service);
    }
  }

  /**
   * Programs of a machine reach containers, as they do with the engine alone. They cannot be told
   * from tasks that share the machine's network: so a list of who is allowed lets in all or none.
   */
  barrierForMachine(node: NodeId, to: NamedService): Barrier | undefined {
    if (to.allow === undefined) return undefined;
    const there = this.#onMachine.get(node)?.values();
    return there?.some((from) => barrierBetween(from, to) === undefined)
      ? undefined
      : "not_allowed";
  }

  #enterAddresses(service: NamedService): void {
    const { address, tasks, places } = service;
    this.entries.set(address, { address, service, tasks });
    const byPlace = Map.groupBy(tasks, (task) => task.address);
    for (const { name: place, address: at } of places) {
      this.entries.set(at, { address: at, service, place, tasks: byPlace.get(at) ?? [] });
    }
  }

  #enterTask(party: Party): void {
    const { id, nodeId, here, hostname, isOnMachine } = party.task;
    this.tasks.set(id, party);
    if (here?.address !== undefined) this.containers.set(here.address, party);
    if (hostname !== undefined && !this.hosts.get(hostname)?.push(party)) {
      this.hosts.set(hostname, [party]);
    }
    if (!isOnMachine) return;
    this.#onMachine.set(
      nodeId,
      (this.#onMachine.get(nodeId) ?? new Set<NamedService>()).add(party.service),
    );
  }

  #enterNames(service: NamedService): void {
    const { namespace, name } = splitServiceKey(service.key);
    const aliases = service.networks.flatMap((network) => network.aliases);
    for (const each of new Set([name.toLowerCase(), ...aliases])) {
      if (!this.named.get(each)?.push(service)) this.named.set(each, [service]);
    }
    for (const [each, target] of Object.entries(service.externals ?? {})) {
      this.externals.set(`${namespace}/${each}`, target);
    }
  }
}

/** Those of its tasks that may get calls at all. */
export function callable({ tasks, place }: Entry): readonly NamedTask[] {
  return tasks.filter(
    ({ rank }) => rank !== undefined && (place !== undefined || rank < ranks.unhealthy),
  );
}

/** Those that get the calls to one of its ports. */
export function takers(entry: Entry, protocol: Protocol, port: number): readonly NamedTask[] {
  return best(listeners(entry, protocol, port));
}

/**
 * Those that are seen to listen there. A published port that nobody is seen at may be anybody's:
 * servers for media and FTP open one for each client, who calls it the next moment.
 */
export function listeners(entry: Entry, protocol: Protocol, port: number): readonly NamedTask[] {
  const tasks = callable(entry);
  const seen = tasks.filter((task) => task[protocol].includes(port));
  return seen.length === 0 && isPublished(entry.service, protocol, port) ? tasks : seen;
}

export function best(tasks: readonly NamedTask[]): readonly NamedTask[] {
  const lowest = tasks.reduce((least, { rank = least }) => Math.min(least, rank), Infinity);
  return tasks.filter(({ rank }) => rank === lowest);
}
