// Indexes the discovery table by virtual IP, name and task, and selects the tasks behind an
// address.

import { type NodeId, splitServiceKey, type TaskId } from "../../lib/index.ts";
import { type AddressRange, parseCidr } from "../../model/state/index.ts";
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

/** The target of a virtual IP: a service or one of its slots. */
export type Entry = {
  readonly address: string;
  readonly service: NamedService;
  readonly place?: string;
  readonly tasks: readonly NamedTask[];
};

export type Party = { readonly task: NamedTask; readonly service: NamedService };

/** A discovery table, indexed for the lookups that each connection needs. */
export class Directory {
  readonly table: NameTable;
  readonly range: AddressRange;
  /** By virtual IP. */
  readonly entries = new Map<string, Entry>();
  readonly tasks = new Map<TaskId, Party>();
  /** Local tasks by bridge address. */
  readonly containers = new Map<string, Party>();
  readonly nodes: ReadonlyMap<NodeId, NodeRoute>;
  /** Services by name and by alias on any network. */
  readonly named = new Map<string, NamedService[]>();
  /** Tasks by the host name that the engine or a template assigned. */
  readonly hosts = new Map<string, Party[]>();
  /** By `NAMESPACE/NAME`. */
  readonly externals = new Map<string, string>();
  /** By node: the services with a task that uses the host network. */
  readonly #onMachine = new Map<NodeId, Set<NamedService>>();

  constructor(table: NameTable) {
    this.table = table;
    this.range = parseCidr(table.range);
    this.nodes = new Map(table.nodes.map((node) => [node.nodeId, node]));
    for (const service of table.services) {
      this.#enterAddresses(service);
      for (const task of service.tasks) this.#enterTask({ task, service });
      if (!service.isRemoved) this.#enterNames(service);
    }
  }

  /**
   * Returns why processes on a node's host may not reach `to`. By default they may, as with plain
   * Docker. They are indistinguishable from host network tasks, so an allow list admits all or
   * none.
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

/** Lists the tasks that may receive connections. */
export function callable({ tasks, place }: Entry): readonly NamedTask[] {
  return tasks.filter(
    ({ rank }) => rank !== undefined && (place !== undefined || rank < ranks.unhealthy),
  );
}

/** Selects the best-ranked tasks that listen on a port. */
export function takers(entry: Entry, protocol: Protocol, port: number): readonly NamedTask[] {
  return best(listeners(entry, protocol, port));
}

/**
 * Lists the tasks that are known to listen on a port. For a published port without any, lists all
 * eligible tasks: media and FTP servers open a port just before the client connects.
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
