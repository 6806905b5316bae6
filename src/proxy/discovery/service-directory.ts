// Indexes the discovery table by virtual IP, name and task, and selects the tasks behind an
// address.

import { type NodeId, splitServiceKey, type TaskId } from "../../lib/index.ts";
import { deriveFromMap, groupIndex, selectIndex } from "../../lib/map-index.ts";
import { editMap } from "../../lib/persistent-map.ts";
import { type AddressRange, compareText, parseCidr } from "../../model/state/index.ts";
import {
  type DiscoveryService,
  type DiscoveryTask,
  type IndexedDiscovery,
  type IpProtocol,
  type NodeRoute,
  ranks,
} from "./discovery-table.ts";
import { groupByLocality } from "./locality.ts";
import { findPolicyDenial, type PolicyDenial } from "./network-policy.ts";
import { isPublished } from "./published-ranges.ts";

/** The target of a virtual IP: a service, one of its slots, or a frontend. */
export type DirectoryEntry = {
  readonly address: string;
  readonly service: DiscoveryService;
  readonly slot?: string;
  readonly tasks: readonly DiscoveryTask[];
};

export type ServiceTask = { readonly task: DiscoveryTask; readonly service: DiscoveryService };

/**
 * A discovery table, indexed for the lookups that each connection needs. It is immutable, and shares
 * the indexes of unchanged services with the directory of the previous table.
 */
export class ServiceDirectory {
  readonly table: IndexedDiscovery;
  readonly range: AddressRange;
  /** By virtual IP. */
  readonly entries: ReadonlyMap<string, DirectoryEntry>;
  readonly tasks: ReadonlyMap<TaskId, ServiceTask>;
  /** Local tasks by bridge address. */
  readonly containers = new Map<string, ServiceTask>();
  readonly nodes: ReadonlyMap<string, NodeRoute>;
  /** Services by name and by alias on any network. */
  readonly byName: ServiceGroups;
  readonly #byHostname: ServiceGroups;
  readonly #byExternalName: ServiceGroups;

  constructor(table: IndexedDiscovery) {
    this.table = table;
    this.range = parseCidr(table.range);
    this.nodes = table.nodes;
    this.entries = entriesByAddress(table.services);
    this.tasks = tasksById(table.services);
    this.byName = servicesByName(table.services);
    this.#byHostname = servicesByHostname(table.services);
    this.#byExternalName = servicesByExternalName(table.services);
    for (const local of listLocalTasks(table)) {
      const address = local.task.here?.address;
      if (address !== undefined) this.containers.set(address, local);
    }
  }

  listServices(): readonly DiscoveryService[] {
    return [...this.table.services.values()].sort(compareServices);
  }

  /** Finds tasks by the host name that the engine or a template assigned. */
  findByHostname(name: string): readonly ServiceTask[] | undefined {
    return this.#byHostname
      .get(name)
      ?.flatMap((service) =>
        service.tasks.flatMap((task) => (task.hostname === name ? { task, service } : [])),
      );
  }

  /** Lists the frontends that select a pod with this address. */
  listFrontendsOf(address: string): readonly DiscoveryService[] {
    return frontendsByPodAddress(this.table.services).get(address) ?? [];
  }

  /** Finds the target of an external name that a service of the namespace declares. */
  findExternal(namespace: string, name: string): string | undefined {
    return this.#byExternalName.get(`${namespace}/${name}`)?.at(-1)?.externals?.[name];
  }

  /**
   * Returns why processes on a node's host may not reach `to`. By default they may, as with plain
   * Docker. They are indistinguishable from host network tasks, so an allow list admits all or
   * none.
   */
  findHostDenial(node: NodeId, to: DiscoveryService): PolicyDenial | undefined {
    if (to.allow === undefined) return undefined;
    const isAllowed = [to.key, ...to.allow].some((key) => {
      const from = this.table.services.get(key);
      if (from === undefined || findPolicyDenial(from, to) !== undefined) return false;
      return from.tasks.some(({ nodeId, isOnMachine }) => isOnMachine && nodeId === node);
    });
    return isAllowed ? undefined : "not_allowed";
  }
}

/** Indexes the tasks of services ahead of time. A later directory then indexes only the rest. */
export function prepareDirectory(services: IndexedDiscovery["services"]): void {
  entriesByAddress(services);
  tasksById(services);
  servicesByHostname(services);
  localTasksByService(services);
}

type ServiceGroups = ReadonlyMap<string, readonly DiscoveryService[]>;

export function compareServices(a: DiscoveryService, b: DiscoveryService): number {
  return compareText(a.key, b.key);
}

/** Defines an index whose keys each belong to one service at a time. */
function uniqueIndex<K, V>(entriesOf: (service: DiscoveryService) => readonly (readonly [K, V])[]) {
  return deriveFromMap<string, DiscoveryService, ReadonlyMap<K, V>>(
    new Map(),
    (previous, changes) => {
      const current = new Map(changes.flatMap(({ after }) => (after ? entriesOf(after) : [])));
      const index = editMap(previous);
      for (const [key] of changes.flatMap(({ before }) => (before ? entriesOf(before) : []))) {
        if (!current.has(key)) index.delete(key);
      }
      for (const [key, value] of current) index.set(key, value);
      return index.finish();
    },
  );
}

function ownTasksOf({ frontend, tasks }: DiscoveryService): readonly DiscoveryTask[] {
  return frontend ? [] : tasks;
}

const frontendsByPodAddress = groupIndex(
  ({ frontend, tasks }) => (frontend ? tasks.map(({ address }) => address) : []),
  compareServices,
);

const entriesByAddress = uniqueIndex((service) =>
  listEntries(service).map((entry) => [entry.address, entry]),
);
const tasksById = uniqueIndex((service) =>
  ownTasksOf(service).map((task) => [task.id, { task, service }]),
);

/** A removed service keeps its names for as long as a task runs on for its dependents. */
function hasLostNames({ isRemoved, tasks }: DiscoveryService): boolean {
  return isRemoved === true && !tasks.some(({ rank }) => rank === ranks.lastResort);
}

const servicesByName = groupIndex((service) => {
  const { key, networks, isSandboxed, frontend } = service;
  if (hasLostNames(service) || isSandboxed || frontend) return [];
  const aliases = networks.flatMap((network) => network.aliases);
  return [splitServiceKey(key).name.toLowerCase(), ...aliases];
}, compareServices);

const servicesByHostname = groupIndex(
  (service) => ownTasksOf(service).flatMap(({ hostname }) => hostname ?? []),
  compareServices,
);

const servicesByExternalName = groupIndex(({ key, externals = {}, isRemoved }) => {
  const { namespace } = splitServiceKey(key);
  return isRemoved ? [] : Object.keys(externals).map((name) => `${namespace}/${name}`);
}, compareServices);

const localTasksByService = selectIndex((service: DiscoveryService) => {
  const local = ownTasksOf(service).flatMap((task) => (task.here ? { task, service } : []));
  return local.length === 0 ? undefined : local;
});

/** Lists the tasks that run on this node, sorted by service. */
export function listLocalTasks({ services }: IndexedDiscovery): readonly ServiceTask[] {
  return [...localTasksByService(services).values()]
    .flat()
    .sort((a, b) => compareServices(a.service, b.service));
}

/** Lists the services and frontends that have a task on this node. */
export function listLocalServices(table: IndexedDiscovery): ReadonlySet<DiscoveryService> {
  const frontends = frontendsByPodAddress(table.services);
  return new Set(
    listLocalTasks(table).flatMap(({ task, service }) => [
      service,
      ...(frontends.get(task.address) ?? []),
    ]),
  );
}

/** Lists a service's own virtual IP and those of its slots. */
export function listEntries(service: DiscoveryService): readonly DirectoryEntry[] {
  if (service.frontend?.isHeadless || service.frontend?.externalName) return [];
  const bySlot = Map.groupBy(service.tasks, (task) => task.address);
  return [
    { address: service.address, service, tasks: service.tasks },
    ...service.places.map(({ name: slot, address }) => ({
      address,
      service,
      slot,
      tasks: bySlot.get(address) ?? [],
    })),
  ];
}

/** The address to which a service's names resolve, unless they list its tasks. */
export function resolvedAddressOf({ address, places, resolvesToSlot }: DiscoveryService): string {
  const [slot, ...others] = places;
  return resolvesToSlot && slot !== undefined && others.length === 0 ? slot.address : address;
}

/** Whether the address is the service's own, or that of one of its slots. */
export function hasAddress(service: DiscoveryService, address: string): boolean {
  return service.address === address || service.places.some((slot) => slot.address === address);
}

/** Lists the tasks that may receive connections. */
export function listEligibleTasks({
  tasks,
  slot,
}: Pick<DirectoryEntry, "tasks" | "slot">): readonly DiscoveryTask[] {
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
 * eligible tasks: media and FTP servers open a port just before the client connects. Likewise for a
 * frontend, whose port is refused before this if its pods are known not to listen.
 */
export function listListeningTasks(
  entry: DirectoryEntry,
  protocol: IpProtocol,
  port: number,
): readonly DiscoveryTask[] {
  const tasks = listEligibleTasks(entry);
  const listening = tasks.filter((task) => task[protocol].includes(port));
  if (listening.length > 0) return listening;
  if (entry.service.frontend) return tasks.filter((task) => targetPortOf(task, protocol, port));
  return isPublished(entry.service, protocol, port) ? tasks : [];
}

/** Maps the port of a virtual IP to the task's own. Undefined if a frontend's pod lacks it. */
export function targetPortOf(
  { targets }: Pick<DiscoveryTask, "targets">,
  protocol: IpProtocol,
  port: number,
): number | undefined {
  if (targets === undefined) return port;
  return targets.find((each) => each.protocol === protocol && each.port === port)?.target;
}

export function selectBestRanked(tasks: readonly DiscoveryTask[]): readonly DiscoveryTask[] {
  const lowest = tasks.reduce((least, { rank = least }) => Math.min(least, rank), Infinity);
  return tasks.filter(({ rank }) => rank === lowest);
}
