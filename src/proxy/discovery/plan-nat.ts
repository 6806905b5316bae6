// Plans the listeners, NAT rules and network isolation that a discovery table needs on this host.

import type { DiscoveryService, DiscoveryTable, DiscoveryTask } from "./discovery-table.ts";
import type { FastPath, NatPlan, PolicyGroup, ServiceAddressPort } from "./nat-plan.ts";
import { findPolicyDenial } from "./network-policy.ts";
import {
  type DirectoryEntry,
  listEligibleTasks,
  type ServiceDirectory,
  type ServiceTask,
  selectTargetTasks,
} from "./service-directory.ts";

export const dnsPort = 53;
const protocols = ["tcp", "udp"] as const;

/** Lists every port with a task or the resolver behind it. The kernel rejects all others. */
export function planServicePorts(
  directory: ServiceDirectory,
  resolver: string,
): readonly ServiceAddressPort[] {
  const resolverPorts = protocols.map((protocol) => ({
    protocol,
    address: resolver,
    port: dnsPort,
  }));
  return [...resolverPorts, ...directory.entries.values().flatMap(listEntryPorts)];
}

function listEntryPorts(entry: DirectoryEntry): readonly ServiceAddressPort[] {
  const tasks = listEligibleTasks(entry);
  return protocols.flatMap((protocol) => {
    const ports = new Set(tasks.flatMap((task) => task[protocol]));
    for (const port of entry.service.wakesAt?.[protocol] ?? []) ports.add(port);
    return [...ports].map((port) => ({ protocol, address: entry.address, port }));
  });
}

export function planNat(
  directory: ServiceDirectory,
  host: Pick<NatPlan, "resolver" | "bridges" | "subnets" | "servicePorts">,
): NatPlan {
  return {
    ...host,
    range: directory.table.range,
    containers: [...directory.containers].map(([address, { task, service }]) => ({
      address,
      virtualIp: task.address,
      service: service.address,
      isInternal: service.isInternal === true,
    })),
    groups: planPolicyGroups(directory),
    fastPaths: host.servicePorts.flatMap(
      (servicePort) => planFastPath(directory, servicePort) ?? [],
    ),
    soleTargets: [...directory.entries.values()].flatMap((entry) => {
      const tasks = listEligibleTasks(entry);
      const targets = tasks.length === 1 && !entry.service.isMetered ? bridgeAddresses(tasks) : [];
      return targets.map((target) => ({ address: entry.address, target }));
    }),
    expects: directory.table.expects,
  };
}

/**
 * Groups containers by policy. Most services of a project share one, so the number of rules grows
 * with projects rather than with pairs of services.
 */
function planPolicyGroups({
  containers,
  table: { services },
}: ServiceDirectory): readonly PolicyGroup[] {
  const inAllowLists = new Set(
    services.flatMap(({ key, allow }) => (allow ? [key, ...allow] : [])),
  );
  const policyKey = ({ key, networks }: DiscoveryService) =>
    JSON.stringify(inAllowLists.has(key) ? key : networks.map(({ name }) => name));
  const groups = new Map<string, PolicyGroup & { readonly members: string[] }>();
  for (const [address, { service }] of containers) {
    const groupKey = policyKey(service);
    if (groups.get(groupKey)?.members.push(address)) continue;
    const reachable = services.filter((to) => findPolicyDenial(service, to) === undefined);
    groups.set(groupKey, {
      members: [address],
      addresses: reachable.flatMap((to) => [to, ...to.places].map((each) => each.address)),
      neighbours: reachable.flatMap(({ tasks }) => bridgeAddresses(tasks)),
    });
  }
  return [...groups.values()];
}

/**
 * Plans in-kernel forwarding. Not for UDP, where a flow would stay mapped to a vanished replica.
 */
function planFastPath(
  directory: ServiceDirectory,
  { protocol, address, port }: ServiceAddressPort,
): FastPath | undefined {
  const entry = directory.entries.get(address);
  if (entry === undefined || protocol !== "tcp" || entry.service.isMetered) return undefined;
  const tasks = selectTargetTasks(entry, protocol, port);
  const targets = bridgeAddresses(tasks);
  return targets.length === 0 ? undefined : { address, port, targets, total: tasks.length };
}

function bridgeAddresses(tasks: readonly DiscoveryTask[]): readonly string[] {
  return tasks.flatMap(({ here }) => here?.address ?? []);
}

/** Bridges do not hairpin, so connections that may lead back to their source use the proxy. */
export function canUseFastPath({ task, service }: ServiceTask, address: string): boolean {
  return address !== task.address && address !== service.address;
}

/** Whether removing the rules would let local containers reach more than they are allowed to. */
export function enforcesIsolation(directory: ServiceDirectory): boolean {
  const { containers } = directory;
  return (
    containers.values().some(({ service }) => service.isInternal) ||
    planPolicyGroups(directory).some(({ neighbours }) => neighbours.length < containers.size)
  );
}

/** Returns the table with the matching tasks stripped of their ports, rank and real address. */
export function withoutTasks(
  table: DiscoveryTable,
  isGone: (task: DiscoveryTask) => boolean,
): DiscoveryTable {
  if (!table.services.some(({ tasks }) => tasks.some(isGone))) return table;
  const strip = (task: DiscoveryTask): DiscoveryTask => {
    const { id, nodeId, address } = task;
    return isGone(task) ? { id, nodeId, address, tcp: [], udp: [] } : task;
  };
  const services = table.services.map((service) => ({
    ...service,
    tasks: service.tasks.map(strip),
  }));
  return { ...table, services };
}
