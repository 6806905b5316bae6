// Plans the listeners, NAT rules and network isolation that a discovery table needs on this host.

import { callable, type Directory, type Entry, type Party, takers } from "./directory.ts";
import type { NamedService, NamedTask, NameTable } from "./name-table.ts";
import { barrierBetween } from "./reach.ts";
import type { Circle, Door, Shortcut, Wiring } from "./wiring.ts";

export const dnsPort = 53;
const protocols = ["tcp", "udp"] as const;

/** Lists every port with a task or the resolver behind it. The kernel rejects all others. */
export function planDoors(directory: Directory, resolver: string): readonly Door[] {
  const ofResolver = protocols.map((protocol) => ({ protocol, address: resolver, port: dnsPort }));
  return [...ofResolver, ...directory.entries.values().flatMap(doorsOf)];
}

function doorsOf(entry: Entry): readonly Door[] {
  const tasks = callable(entry);
  return protocols.flatMap((protocol) => {
    const ports = new Set(tasks.flatMap((task) => task[protocol]));
    for (const port of entry.service.wakesAt?.[protocol] ?? []) ports.add(port);
    return [...ports].map((port) => ({ protocol, address: entry.address, port }));
  });
}

export function planWiring(
  directory: Directory,
  machine: Pick<Wiring, "resolver" | "bridges" | "subnets" | "doors">,
): Wiring {
  return {
    ...machine,
    range: directory.table.range,
    containers: [...directory.containers].map(([address, { task, service }]) => ({
      address,
      fixed: task.address,
      service: service.address,
      isInternal: service.isInternal === true,
    })),
    circles: circlesOf(directory),
    shortcuts: machine.doors.flatMap((door) => shortcutOf(directory, door) ?? []),
    soleTargets: [...directory.entries.values()].flatMap((entry) => {
      const tasks = callable(entry);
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
function circlesOf({ containers, table: { services } }: Directory): readonly Circle[] {
  const singledOut = new Set(services.flatMap(({ key, allow }) => (allow ? [key, ...allow] : [])));
  const likeness = ({ key, networks }: NamedService) =>
    JSON.stringify(singledOut.has(key) ? key : networks.map(({ name }) => name));
  const circles = new Map<string, Circle & { readonly members: string[] }>();
  for (const [address, { service }] of containers) {
    const like = likeness(service);
    if (circles.get(like)?.members.push(address)) continue;
    const reached = services.filter((to) => barrierBetween(service, to) === undefined);
    circles.set(like, {
      members: [address],
      addresses: reached.flatMap((to) => [to, ...to.places].map((each) => each.address)),
      neighbours: reached.flatMap(({ tasks }) => bridgeAddresses(tasks)),
    });
  }
  return [...circles.values()];
}

/**
 * Plans in-kernel forwarding. Not for UDP, where a flow would stay mapped to a vanished replica.
 */
function shortcutOf(directory: Directory, { protocol, address, port }: Door): Shortcut | undefined {
  const entry = directory.entries.get(address);
  if (entry === undefined || protocol !== "tcp" || entry.service.isMetered) return undefined;
  const tasks = takers(entry, protocol, port);
  const targets = bridgeAddresses(tasks);
  return targets.length === 0 ? undefined : { address, port, targets, of: tasks.length };
}

function bridgeAddresses(tasks: readonly NamedTask[]): readonly string[] {
  return tasks.flatMap(({ here }) => here?.address ?? []);
}

/** Bridges do not hairpin, so connections that may lead back to their source use the proxy. */
export function mayTakeShortcut({ task, service }: Party, address: string): boolean {
  return address !== task.address && address !== service.address;
}

/** Whether removing the rules would let local containers reach more than they are allowed to. */
export function keepsApart(directory: Directory): boolean {
  const { containers } = directory;
  return (
    containers.values().some(({ service }) => service.isInternal) ||
    circlesOf(directory).some(({ neighbours }) => neighbours.length < containers.size)
  );
}

/** Returns the table with the matching tasks stripped of their ports, rank and real address. */
export function withoutTasks(table: NameTable, isGone: (task: NamedTask) => boolean): NameTable {
  if (!table.services.some(({ tasks }) => tasks.some(isGone))) return table;
  const rid = (task: NamedTask): NamedTask => {
    const { id, nodeId, address } = task;
    return isGone(task) ? { id, nodeId, address, tcp: [], udp: [] } : task;
  };
  const services = table.services.map((service) => ({ ...service, tasks: service.tasks.map(rid) }));
  return { ...table, services };
}
