import { callable, type Directory, type Entry, type Party, takers } from "./directory.ts";
import type { NamedService, NamedTask, NameTable } from "./name-table.ts";
import { barrierBetween } from "./reach.ts";
import type { Circle, Door, Shortcut, Wiring } from "./wiring.ts";

export const dnsPort = 53;
const protocols = ["tcp", "udp"] as const;

/** Every port at which a call finds somebody. All others are refused without the proxy. */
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

/** Most services of a project may call the same: so rules grow with projects, not with pairs. */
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

/** Not for UDP: the kernel would keep sending a flow to a replica that is gone. */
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

/** A bridge sends no frame back to where it came from: what may lead to the caller is the proxy's. */
export function mayTakeShortcut({ task, service }: Party, address: string): boolean {
  return address !== task.address && address !== service.address;
}

/** Whether containers of this machine would reach more without its rules than they may. */
export function keepsApart(directory: Directory): boolean {
  const { containers } = directory;
  return (
    containers.values().some(({ service }) => service.isInternal) ||
    circlesOf(directory).some(({ neighbours }) => neighbours.length < containers.size)
  );
}

/** The same table, in which these tasks are nowhere and get no calls. */
export function withoutTasks(table: NameTable, isGone: (task: NamedTask) => boolean): NameTable {
  if (!table.services.some(({ tasks }) => tasks.some(isGone))) return table;
  const rid = (task: NamedTask): NamedTask => {
    const { id, nodeId, address } = task;
    return isGone(task) ? { id, nodeId, address, tcp: [], udp: [] } : task;
  };
  const services = table.services.map((service) => ({ ...service, tasks: service.tasks.map(rid) }));
  return { ...table, services };
}
