// Computes a node's service discovery table from desired and observed state.

import { type NodeId, nodeId, type TaskId } from "../../lib/index.ts";
import { expandOrKeep, hasSwarmTemplate } from "../../model/spec/index.ts";
import {
  addressSlotKey,
  availabilityOf,
  type ClusterState,
  compareText,
  desiredReplicas,
  getsTraffic,
  ipv4ToNumber,
  isScaledToZero,
  nodeName,
  numberToIpv4,
  type Observations,
  parseCidr,
  routeToNode,
  type Service,
  type ServiceAddresses,
  type Task,
  type TaskStatus,
  taskTemplateContext,
} from "../../model/state/index.ts";
import { type NamedTask, type NameTable, ranks } from "./name-table.ts";
import { describeServices, plainName } from "./named-services.ts";
import { planWaking } from "./waking.ts";

export type NamingFacts = {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly self: NodeId;
  /** The proxy's table when this daemon started. Used for nodes that have not reported since. */
  readonly found?: NameTable | undefined;
  /** The `dns` setting of this node's engine. */
  readonly dnsServers?: readonly string[] | undefined;
};

/**
 * Plans names and virtual IPs from the desired state, and their tasks from the observed state.
 * Deterministic. Returns undefined until all nodes are upgraded.
 */
export function planNames(facts: NamingFacts): NameTable | undefined {
  const { state, self } = facts;
  const book = state.addresses;
  if (book === undefined) return undefined;
  const { first } = parseCidr(book.range);
  const unended = state.tasks.values().filter(({ result }) => result === undefined);
  const tasksOf = Map.groupBy(unended, ({ service }) => service);
  const name = taskNamer(facts);
  const services = describeServices(state).flatMap((described) => {
    const entry = book.services.get(described.key);
    if (entry === undefined) return [];
    const tasks = tasksOf.get(described.key) ?? [];
    const service = state.services.get(described.key);
    const places = placesInUse(entry, tasks, service);
    const addresses = new Map(
      places.map(([place, offset]) => [place, numberToIpv4(first + offset)]),
    );
    return {
      ...described,
      ...(service && planWaking(service)),
      address: numberToIpv4(first + entry.own),
      places: [...addresses].map(([place, address]) => ({
        name: nodeName(state, nodeId(place)),
        address,
      })),
      tasks: tasks.flatMap((task) => {
        const address = addresses.get(addressSlotKey(entry, task));
        return address === undefined
          ? []
          : { ...name(task, address), ...filledHostname(task, facts) };
      }),
    };
  });
  const others = new Set(services.flatMap(({ tasks }) => tasks.map((task) => task.nodeId)));
  others.delete(self);
  // A loopback address means the container itself, not the host.
  const dnsServers = facts.dnsServers?.filter((server) => !server.startsWith("127.")) ?? [];
  return {
    range: book.range,
    self,
    ...(dnsServers.length > 0 && { dnsServers }),
    services: services.sort((a, b) => compareText(a.key, b.key)),
    nodes: [...others].sort(compareText).flatMap((node) => routeToNode(facts, node) ?? []),
  };
}

/** Expands a host name template for one task. */
function filledHostname(task: Task, { state, observations }: NamingFacts) {
  const written = state.services.get(task.service)?.templates.get(task.revision)?.hostname;
  if (written === undefined || !hasSwarmTemplate(written)) return undefined;
  const facts = taskTemplateContext(
    state,
    task.id,
    observations.reports.get(task.nodeId)?.platform,
  );
  return facts && { hostname: plainName(expandOrKeep(written, () => facts)) };
}

/** Lists the slots in use. After a scale-down, a slot keeps its address but does not resolve. */
function placesInUse(
  entry: ServiceAddresses,
  tasks: readonly Task[],
  service: Service | undefined,
) {
  // Connecting to the first slot also wakes the service.
  const replicas =
    service === undefined ? 0 : isScaledToZero(service) ? 1 : desiredReplicas(service);
  const taken = new Set(tasks.map((task) => addressSlotKey(entry, task)));
  return Object.entries(entry.places).filter(
    ([place]) => Number(place) <= replicas || taken.has(place),
  );
}

function taskNamer(facts: NamingFacts): (task: Task, address: string) => NamedTask {
  const { observations, self, found } = facts;
  const before = new Map(
    found?.services.flatMap(({ tasks }) => tasks.map((each) => [each.id, each])),
  );
  const statuses = new Map<NodeId, ReadonlyMap<TaskId, TaskStatus>>();
  for (const [node, { tasks }] of observations.reports) {
    statuses.set(node, new Map(tasks.map((status) => [status.taskId, status])));
  }
  return (task, address) => {
    const bare = { id: task.id, nodeId: task.nodeId, address, tcp: [], udp: [] };
    const reported = statuses.get(task.nodeId);
    if (reported === undefined) return asFound(task, before.get(task.id) ?? bare);
    const status = reported.get(task.id);
    if (status?.network === undefined) return bare;
    const { tcp, udp, address: real, pid, sockets, hostname } = status.network;
    const isOwn = real !== undefined && !Number.isNaN(ipv4ToNumber(real));
    const here = {
      ...(isOwn && { address: real }),
      ...(pid && { pid }),
      ...(sockets && { sockets }),
    };
    const rank = rankOf(task, status, facts);
    return {
      ...bare,
      tcp,
      udp,
      ...(rank !== undefined && { rank }),
      ...(hostname !== undefined && { hostname }),
      ...(real === undefined && { isOnMachine: true }),
      ...(task.nodeId === self && { here }),
    };
  };
}

function asFound({ desired }: Task, { rank, ...found }: NamedTask): NamedTask {
  if (rank === undefined || desired !== "running") return found;
  return { ...found, rank: rank | ranks.unattended };
}

const standingRanks = { alive: 0, ended: ranks.unattended, suspect: ranks.suspect };
const healthRanks = { none: 0, healthy: 0, starting: ranks.starting, unhealthy: ranks.unhealthy };

function rankOf(
  task: Task,
  { phase, health, isInStartGrace }: TaskStatus,
  { state, observations, self }: NamingFacts,
): number | undefined {
  const service = state.services.get(task.service);
  // A partitioned node still serves its own replicas.
  const standing =
    task.nodeId === self ? "alive" : availabilityOf(observations.members.get(task.nodeId));
  if (service === undefined || standing === undefined || task.desired !== "running")
    return undefined;
  // A pod's main container already runs while the task is starting.
  if (phase !== "running" && phase !== "starting") return undefined;
  return (
    standingRanks[standing] +
    healthRanks[phase === "running" && !isInStartGrace ? health : "starting"] +
    (getsTraffic(service, task.revision) ? 0 : ranks.standby)
  );
}
