// Indexes the discovery table by virtual IP, name and task, and selects the tasks behind an
// address.

import { type NodeId, splitServiceKey, type TaskId } from "../../lib/index.ts";
import { type AddressRange, parseCidr } from "../../model/state/index.ts";
import {
  type DiscoveryService,
  type DiscoveryTable,
  type DiscoveryTask,
  type IpProtocol,
  type NodeRoute,
  ranks,
} from "./discovery-table.ts";
import { groupByLocality } from "./locality.ts";
import { findPolicyDenial, type PolicyDenial } from "./network-policy.ts";
import { isPublished } from "./published-ranges.ts";

/** The target of a virtual IP: a service or one of its slots. */
export type DirectoryEntry = {
  readonly address: string;
  readonly service: DiscoveryService;
  readonly slot?: string;
  readonly tasks: readonly DiscoveryTask[];
};

export type ServiceTask = { readonly task: DiscoveryTask; readonly service: DiscoveryService };

/** A discovery table, indexed for the lookups that each connection needs. */
export class ServiceDirectory {
  readonly table: DiscoveryTable;
  readonly range: AddressRange;
  /** By virtual IP. */
  readonly entries = new Map<string, DirectoryEntry>();
  readonly tasks = new Map<TaskId, ServiceTask>();
  /** Local tasks by bridge address. */
  readonly containers = new Map<string, ServiceTask>();
  readonly nodes: ReadonlyMap<NodeId, NodeRoute>;
  /** Services by name and by alias on any network. */
  readonly byName = new Map<string, DiscoveryService[]>();
  /** Tasks by the host name that the engine or a template assigned. */
  readonly hosts = new Map<string, ServiceTask[]>();
  /** By `NAMESPACE/NAME`. */
  readonly externals = new Map<string, string>();
  /** By node: the services with a task that uses the host network. */
  readonly #hostNetworkServices = new Map<NodeId, Set<DiscoveryService>>();

  constructor(table: DiscoveryTable) {
    this.table = table;
    this.range = parseCidr(table.range);
    this.nodes = new Map(table.nodes.map((node) => [node.nodeId, node]));
    for (const service of table.services) {
      this.#indexAddresses(service);
      for (const task of service.tasks) this.#indexTask({ task, service });
      if (!service.isRemoved) this.#indexNames(service);
    }
  }

  /**
   * Returns why processes on a node's host may not reach `to`. By default they may, as with plain
   * Docker. They are indistinguishable from host network tasks, so an allow list admits all or
   * none.
   */
  findHostDenial(node: NodeId, to: DiscoveryService): PolicyDenial | undefined {
    if (to.allow === undefined) return undefined;
    const services = this.#hostNetworkServices.get(node)?.values();
    return services?.some((from) => findPolicyDenial(from, to) === undefined)
      ? undefined
      : "not_allowed";
  }

  #indexAddresses(service: DiscoveryService): void {
    const { address, tasks, places } = service;
    this.entries.set(address, { address, service, tasks });
    const bySlot = Map.groupBy(tasks, (task) => task.address);
    for (const { name: slot, address: at } of places) {
      this.entries.set(at, { address: at, service, slot, tasks: bySlot.get(at) ?? [] });
    }
  }

  #indexTask(serviceTask: ServiceTask): void {
    const { id, nodeId, here, hostname, isOnMachine } = serviceTask.task;
    this.tasks.set(id, serviceTask);
    if (here?.address !== undefined) this.containers.set(here.address, serviceTask);
    if (hostname !== undefined && !this.hosts.get(hostname)?.push(serviceTask)) {
      this.hosts.set(hostname, [serviceTask]);
    }
    if (!isOnMachine) return;
    this.#hostNetworkServices.set(
      nodeId,
      (this.#hostNetworkServices.get(nodeId) ?? new Set<DiscoveryService>()).add(
        serviceTask.service,
      ),
    );
  }

  #indexNames(service: DiscoveryService): void {
    const { namespace, name } = splitServiceKey(service.key);
    const aliases = service.networks.flatMap((network) => network.aliases);
    for (const each of new Set([name.toLowerCase(), ...aliases])) {
      if (!this.byName.get(each)?.push(service)) this.byName.set(each, [service]);
    }
    for (const [each, target] of Object.entries(service.externals ?? {})) {
      this.externals.set(`${namespace}/${each}`, target);
    }
  }
}

/** Lists the tasks that may receive connections. */
export function listEligibleTasks({ tasks, slot }: DirectoryEntry): readonly DiscoveryTask[] {
  return tasks.filter(
    ({ rank }) => rank !== undefined && (slot !== undefined || rank < ranks.unhealthy),
  );
}

/** Selects the nearest of the best-ranked tasks that listen on a port. */
export function selectTargetTasks(
  entry: DirectoryEntry,
  protocol: IpProtocol,
  port: number,
): readonly DiscoveryTask[] {
  const best = selectBestRanked(listListeningTasks(entry, protocol, port));
  // A slot has two tasks only while one replaces the other, so distance is no reason to choose.
  if (entry.slot !== undefined) return best;
  return groupByLocality(best, entry.service.tiers, ({ id }) => id)[0] ?? [];
}

/**
 * Lists the tasks that are known to listen on a port. For a published port without any, lists all
 * eligible tasks: media and FTP servers open a port just before the client connects.
 */
export function listListeningTasks(
  entry: DirectoryEntry,
  protocol: IpProtocol,
  port: number,
): readonly DiscoveryTask[] {
  const tasks = listEligibleTasks(entry);
  const listening = tasks.filter((task) => task[protocol].includes(port));
  return listening.length === 0 && isPublished(entry.service, protocol, port) ? tasks : listening;
}

export function selectBestRanked(tasks: readonly DiscoveryTask[]): readonly DiscoveryTask[] {
  const lowest = tasks.reduce((least, { rank = least }) => Math.min(least, rank), Infinity);
  return tasks.filter(({ rank }) => rank === lowest);
}
