// Computes a node's service discovery table from desired and observed state.

import { type NodeId, nodeId, type ServiceKey } from "../../lib/index.ts";
import { expandOrKeep, hasSwarmTemplate } from "../../model/spec/index.ts";
import {
  activeRolloutSpec,
  addressSlotKey,
  areRevisionsEquivalent,
  availabilityOf,
  type ClusterState,
  desiredReplicas,
  getsTraffic,
  ipv4ToNumber,
  isScaledToZero,
  nodeName,
  numberToIpv4,
  type Observations,
  parseCidr,
  type Service,
  type ServiceAddresses,
  statusOf,
  type Task,
  type TaskStatus,
  tasksOf,
  taskTemplateContext,
  templateOf,
} from "../../model/state/index.ts";
import { resolveTaskPolicy } from "../../model/state/policies/task-policy.ts";
import { listLeavingDependents } from "../../model/state/scheduling/stop-order.ts";
import { findUnhealthyTraffic } from "../../model/state/unhealthy-traffic.ts";
import { describeService, normalizeDnsName } from "./describe-services.ts";
import {
  type DiscoveryService,
  type DiscoverySettings,
  type DiscoveryTask,
  type IndexedDiscovery,
  ranks,
} from "./discovery-table.ts";
import { planLocalityTiers } from "./locality.ts";
import { planScaleFromZero } from "./scale-from-zero.ts";

export type DiscoveryInputs = {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly self: NodeId;
  /** The proxy's table when this daemon started. Used for nodes that have not reported since. */
  readonly previous?: Pick<IndexedDiscovery, "services"> | undefined;
  /** The `dns` setting of this node's engine. */
  readonly dnsServers?: readonly string[] | undefined;
  readonly isBridgeIsolated?: boolean | undefined;
};

/** Returns undefined while the cluster has no address range. */
export function planDiscoverySettings({
  state,
  self,
  dnsServers: all = [],
  isBridgeIsolated,
}: DiscoveryInputs): DiscoverySettings | undefined {
  if (state.addresses === undefined) return undefined;
  // A loopback address means the container itself, not the host.
  const dnsServers = all.filter((server) => !server.startsWith("127."));
  return {
    range: state.addresses.range,
    self,
    ...(dnsServers.length > 0 && { dnsServers }),
    ...(isBridgeIsolated && { isBridgeIsolated }),
  };
}

/**
 * Plans a service's names and virtual IPs from the desired state, and its tasks from the observed
 * state. Returns undefined if it has no address.
 */
export function planDiscoveryService(
  inputs: DiscoveryInputs,
  key: ServiceKey,
): DiscoveryService | undefined {
  const { state } = inputs;
  const entry = state.addresses?.services.get(key);
  if (state.addresses === undefined || entry === undefined) return undefined;
  const { first } = parseCidr(state.addresses.range);
  const tasks = tasksOf(state, key).filter(({ result }) => result === undefined);
  const service = state.services.get(key);
  const slots = listSlotsInUse(entry, tasks, service);
  const addresses = new Map(slots.map(([slot, offset]) => [slot, numberToIpv4(first + offset)]));
  const describeTask = createTaskDescriber(inputs, key);
  return {
    ...describeService(state, key),
    ...(service && planScaleFromZero(service)),
    ...(service && planLocality(service, tasks, inputs)),
    address: numberToIpv4(first + entry.own),
    places: [...addresses].map(([slot, address]) => ({
      name: nodeName(state, nodeId(slot)),
      address,
    })),
    tasks: tasks.flatMap((task) => {
      const address = addresses.get(addressSlotKey(entry, task));
      const policy = resolveTaskPolicy(state, task);
      return address === undefined
        ? []
        : {
            ...describeTask(task, address),
            ...expandHostname(task, inputs),
            ...(policy && { policy }),
          };
    }),
  };
}

/** A canary suspends the preference, which would give it all of a node's connections or none. */
function planLocality(service: Service, tasks: readonly Task[], inputs: DiscoveryInputs) {
  const isOutdated = ({ desired, revision }: Task) =>
    desired === "running" && !areRevisionsEquivalent(service, revision, service.revision);
  const hasCanary =
    service.promotedRevision !== service.revision &&
    activeRolloutSpec(service).strategy?.kind === "canary" &&
    tasks.some(isOutdated);
  const tiers = hasCanary
    ? undefined
    : planLocalityTiers(service.spec.balance?.locality, tasks, inputs);
  return tiers && { tiers };
}

/** Expands a host name template for one task. */
function expandHostname(task: Task, { state, observations }: DiscoveryInputs) {
  const template = state.services.get(task.service)?.templates.get(task.revision)?.hostname;
  if (template === undefined || !hasSwarmTemplate(template) || isPod(state, task)) return undefined;
  const inputs = taskTemplateContext(
    state,
    task.id,
    observations.reports.get(task.nodeId)?.platform,
  );
  return inputs && { hostname: normalizeDnsName(expandOrKeep(template, () => inputs)) };
}

/** Lists the slots in use. After a scale-down, a slot keeps its address but does not resolve. */
function listSlotsInUse(
  entry: ServiceAddresses,
  tasks: readonly Task[],
  service: Service | undefined,
) {
  // Connecting to the first slot also wakes the service.
  const replicas =
    service === undefined ? 0 : isScaledToZero(service) ? 1 : desiredReplicas(service);
  const taken = new Set(tasks.map((task) => addressSlotKey(entry, task)));
  return Object.entries(entry.places).filter(
    ([slot]) => Number(slot) <= replicas || taken.has(slot),
  );
}

export function createTaskDescriber(
  inputs: DiscoveryInputs,
  key: ServiceKey,
): (task: Task, address: string) => DiscoveryTask {
  const { observations, self, previous } = inputs;
  const before = new Map(previous?.services.get(key)?.tasks.map((each) => [each.id, each]));
  return (task, address) => {
    const bare = { id: task.id, nodeId: task.nodeId, address, tcp: [], udp: [] };
    if (!observations.reports.has(task.nodeId))
      return reusePrevious(task, before.get(task.id) ?? bare);
    const status = statusOf(observations, task);
    if (status?.network === undefined) return bare;
    const { tcp, udp, address: real, pid, sockets, hostname, hasTaskAddress } = status.network;
    const hasOwnAddress = real !== undefined && !Number.isNaN(ipv4ToNumber(real));
    const here = {
      ...(hasOwnAddress && { address: real }),
      ...(pid && { pid }),
      ...(hasTaskAddress && { hasTaskAddress }),
      ...(sockets && { sockets }),
    };
    const rank = computeRank(task, status, inputs);
    return {
      ...bare,
      tcp,
      udp,
      ...(rank !== undefined && { rank }),
      ...(hostname !== undefined && !isPod(inputs.state, task) && { hostname }),
      ...(real === undefined && { isOnMachine: true }),
      ...(task.nodeId === self && { here }),
    };
  };
}

function reusePrevious(
  { desired }: Task,
  { rank, policy: _policy, ...previous }: DiscoveryTask,
): DiscoveryTask {
  if (rank === undefined || desired !== "running") return previous;
  return { ...previous, rank: rank | ranks.unattended };
}

const reachabilityRanks = { alive: 0, ended: ranks.unattended, suspect: ranks.suspect };
const healthRanks = { none: 0, healthy: 0, starting: ranks.starting, unhealthy: ranks.unhealthy };

function computeRank(
  task: Task,
  status: TaskStatus,
  { state, observations, self }: DiscoveryInputs,
): number | undefined {
  const { phase } = status;
  const service = state.services.get(task.service);
  // A partitioned node still serves its own replicas.
  const reachability =
    task.nodeId === self ? "alive" : availabilityOf(observations.members.get(task.nodeId));
  if (reachability === undefined) return undefined;
  // A sandbox is reachable as long as it has an address.
  const hasSandbox = isPod(state, task);
  if (service === undefined || task.desired !== "running") {
    if (hasSandbox) return ranks.stopping;
    // The node keeps the task running for the dependents that are stopping, which may still
    // connect.
    return listLeavingDependents(state, task).length > 0 ? ranks.lastResort : undefined;
  }
  // A pod's main container already runs while the task is starting.
  if (phase !== "running" && phase !== "starting" && !hasSandbox) return undefined;
  return (
    reachabilityRanks[reachability] +
    computeHealthRank(state, task, status) +
    (getsTraffic(service, task.revision) ? 0 : ranks.standby)
  );
}

function computeHealthRank(state: ClusterState, task: Task, status: TaskStatus): number {
  if (status.phase !== "running" || status.isInStartGrace) return ranks.starting;
  const unhealthyTraffic = findUnhealthyTraffic(state, task, status);
  if (unhealthyTraffic === undefined) return healthRanks[status.health];
  return unhealthyTraffic === "full" ? healthRanks.healthy : ranks.starting;
}

export function isPod(state: ClusterState, task: Task): boolean {
  return (task.pod ?? templateOf(state, task)?.sandbox) !== undefined;
}
