import { pluralize } from "../../lib/index.ts";
import { formatBytes, formatCpus, formatCpusCompact } from "../../lib/units.ts";
import { formatPortClaim, isLoopback, reservationOf, runsPerNode } from "../../model/spec/index.ts";
import {
  describeUnmetConstraint,
  findPortHolders,
  findUnmetConstraint,
  fullTaskName,
  type NodeReport,
  staticHostPorts,
  type Task,
} from "../../model/state/index.ts";
import { needsPodFilter } from "../../model/state/policies/task-policy.ts";
import { findPriority } from "../../model/state/scheduling/priority-classes.ts";
import { isShuttingDown } from "../../model/state/scheduling/shutdown.ts";
import type { PlacementRefusal, RefusalCode } from "../explain/pending.ts";
import type { NodeInfo, SchedulerView } from "../scheduler-view.ts";
import type { NodeTraits } from "../scheduling-report.ts";
import { checkDevices, type DeviceRequirements, deviceRequirements } from "./devices.ts";
import type { NodeUsage, NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { topologyRefusals } from "./pod-topology.ts";
import { locateClaims, locateMounts, storageConstraints } from "./storage-constraints.ts";
import type { StorageConstraint } from "./storage-search.ts";

type Shortage = Pick<PlacementRefusal, "code" | "message" | "missing" | "tooSmall">;

/**
 * Checks whether a node can take a task. Returns the first predicate that fails, with its numbers.
 */
export function checkFeasibility(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
  candidate: NodeInfo,
  needs: TaskRequirements = taskRequirements(view, usages, request),
): PlacementRefusal | undefined {
  const { node, status, report } = candidate;
  const refuse = (code: RefusalCode, message: string): PlacementRefusal => ({
    nodeId: node.id,
    nodeName: node.name,
    code,
    message,
  });
  // Check storage first: data on another node explains more than a lack of capacity here.
  const elsewhere = needs.volumes.find(({ nodes }) => !nodes.includes(node.id));
  if (elsewhere !== undefined) {
    const { why, nodes: _nodes, ...details } = elsewhere;
    return { ...refuse("volume_elsewhere", why), ...details };
  }
  if (status !== "alive") return refuse("not_alive", notAliveMessage(view, candidate));
  if (node.eligibility !== "active") return refuse("draining", "the node is draining");
  if (isShuttingDown(node)) return refuse("draining", "the node is shutting down");
  const unmet = findUnmetConstraint(request.service.spec, candidate);
  if (unmet !== undefined) return refuse("constraint", describeUnmetConstraint(unmet, candidate));
  if (node.isCordoned && !needs.ignoresCordon) return refuse("cordoned", "the node is cordoned");
  if (needs.missingClass !== undefined)
    return refuse("priority_class", `the priority class ${needs.missingClass} does not exist`);
  if (report === undefined)
    return refuse("no_report", "the node has not reported its capacity yet");
  if (report.isEngineSilent === true)
    return refuse("engine_silent", "its container engine is not responding");
  if (report.cannotWrite) return refuse("disk_unwritable", "its disk takes no writes");
  if (report.lacksPodFilter && needs.podFilter)
    return refuse("network_policy", "it has no firewall to enforce the pod's NetworkPolicy");
  const address = findMissingAddress(request, report);
  if (address !== undefined)
    return {
      ...refuse("constraint", `it does not have the address ${address} of a host port`),
      address,
    };

  const siblings = request.siblings.get(node.id) ?? 0;
  const limit = request.service.spec.placement.maxReplicasPerNode;
  if (limit !== undefined && siblings >= limit) {
    return refuse(
      "max_replicas_per_node",
      `it has ${pluralize(siblings, "replica")} and the limit is ${limit}`,
    );
  }
  const brokenRule = needs.topology[node.id];
  if (brokenRule !== undefined) return refuse("pod_topology", brokenRule);
  const usage = needs.isReleased ? usages.without(node.id, needs.isReleased) : usages.of(node.id);
  // Check devices before the shortages that trigger preemption, which would not help here.
  const lacking = checkDevices(needs.devices, report.equipment, usage.resources);
  if (lacking !== undefined) return refuse("equipment", lacking);
  const shortage = findShortage(usage, request, candidate);
  if (shortage !== undefined) {
    const { code, message, ...amounts } = shortage;
    return { ...refuse(code, message), ...amounts };
  }
  if (needs.ports.length === 0) return undefined;
  const port = findPortConflict(view, usage, { ...request, ...needs });
  return port === undefined ? undefined : refuse("host_port_in_use", port);
}

/**
 * Whether the task would fit on some empty node that meets its constraints. A node without a report
 * is assumed to fit.
 */
export function fitsWhenEmpty(
  { nodesInOrder }: SchedulerView,
  { service, template, only }: Pick<PlacementRequest, "service" | "template" | "only">,
): boolean {
  const { cpuMillis = 0, memoryBytes = 0 } = reservationOf(template);
  const devices = deviceRequirements(template);
  return nodesInOrder.some((candidate) => {
    const { node, report } = candidate;
    if (only !== undefined && node.id !== only) return false;
    if (only === undefined && node.isCordoned) return false;
    if (findUnmetConstraint(service.spec, candidate) !== undefined) return false;
    if (report === undefined) return true;
    if (checkDevices(devices, report.equipment) !== undefined) return false;
    return report.capacity.cpuMillis >= cpuMillis && report.capacity.memoryBytes >= memoryBytes;
  });
}

/**
 * The refusals of all nodes, if none could take a task even after the request's leaving tasks and
 * the preemptible ones have exited.
 */
export function refusalsAfterStop(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
  isPreemptible: (task: Task) => boolean,
): readonly PlacementRefusal[] | undefined {
  const { only, leaving, service } = request;
  // Locks and previous writers end by themselves, so only the location of the data counts.
  const locate = only === undefined ? locateMounts : locateClaims;
  const needs = {
    ...taskRequirements(view, usages, request),
    volumes: locate(view, usages, { ...request, spec: service.spec }),
    isReleased: (task: Task) => leaving.has(task.id) || isPreemptible(task),
  };
  const refusals: PlacementRefusal[] = [];
  for (const candidate of view.nodesInOrder) {
    if (only !== undefined && candidate.node.id !== only) continue;
    const refusal = checkFeasibility(view, usages, request, candidate, needs);
    if (refusal === undefined) return undefined;
    refusals.push(refusal);
  }
  return refusals;
}

/** The task's node-independent requirements, computed once per placement. */
export type TaskRequirements = {
  readonly volumes: readonly StorageConstraint[];
  readonly podFilter: boolean;
  readonly ports: readonly string[];
  readonly devices: DeviceRequirements;
  readonly ignoresCordon: boolean;
  /** The priority class that the pod names, if it does not exist. */
  readonly missingClass: string | undefined;
  readonly topology: ReturnType<typeof topologyRefusals>;
  /** Selects the tasks whose resources count as free. */
  readonly isReleased?: (task: Task) => boolean;
};

export function taskRequirements(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
): TaskRequirements {
  const { spec } = request.service;
  const { toleratesCordon = false, priorityClass } = request.template.sandbox?.scheduling ?? {};
  return {
    ignoresCordon: toleratesCordon || runsPerNode(spec.mode),
    missingClass: findPriority(view.state, spec) ? undefined : priorityClass,
    podFilter: needsPodFilter(view.state, { ...spec, template: request.template }, request.slot),
    topology: topologyRefusals(view, usages, request),
    volumes: storageConstraints(view, usages, request),
    ports: staticHostPorts(request.template),
    devices: deviceRequirements(request.template),
  };
}

/**
 * Describes a node that is not alive, with how long it has been so and when its tasks are replaced.
 */
function notAliveMessage(
  { now }: SchedulerView,
  { node, status, lostAtMs, sinceMs }: NodeInfo,
): string {
  if (isShuttingDown(node)) return "the node has shut down, and is expected back";
  const wait = lostAtMs === undefined ? 0 : lostAtMs - now;
  const outlook = wait > 0 ? `, and its tasks will be replaced in ${seconds(wait)} s` : "";
  // The node is treated as failed, but may just be joining.
  if (sinceMs === undefined) return `the node has not been seen yet${outlook}`;
  const age = Number.isFinite(sinceMs) ? `${seconds(now - sinceMs)} s` : undefined;
  const [timed, untimed] =
    status === "suspect"
      ? [`has been suspect for ${age}`, "is suspect"]
      : [`${status} ${age} ago`, `has ${status}`];
  return `the node ${age === undefined ? untimed : timed}${outlook}`;
}

function seconds(ms: number): number {
  return Math.max(0, Math.round(ms / 1_000));
}

function findShortage(
  usage: NodeUsage,
  { template }: PlacementRequest,
  { report }: NodeInfo,
): Shortage | undefined {
  if (report === undefined) return undefined;
  const { capacity } = report;
  const needs = reservationOf(template);
  const freeCpu = capacity.cpuMillis - usage.cpuMillis;
  if (needs.cpuMillis !== undefined && needs.cpuMillis > freeCpu) {
    const numbers = `${formatCpus(needs.cpuMillis)} needed, ${formatCpusCompact(freeCpu)} of ${formatCpusCompact(capacity.cpuMillis)} free`;
    const missing = { cpuMillis: needs.cpuMillis - freeCpu };
    return {
      code: "insufficient_cpu",
      message: numbers,
      missing,
      ...checkTotalCapacity(needs, capacity),
    };
  }
  const freeMemory = capacity.memoryBytes - usage.memoryBytes;
  if (needs.memoryBytes !== undefined && needs.memoryBytes > freeMemory) {
    const numbers = `${formatBytes(needs.memoryBytes)} of memory needed, ${formatBytes(freeMemory)} of ${formatBytes(capacity.memoryBytes)} free`;
    const missing = { memoryBytes: needs.memoryBytes - freeMemory };
    return {
      code: "insufficient_memory",
      message: numbers,
      missing,
      ...checkTotalCapacity(needs, capacity),
    };
  }
  return undefined;
}

/** Sets `tooSmall` if the task would not fit even on the empty node. */
function checkTotalCapacity(
  { cpuMillis = 0, memoryBytes = 0 }: ReturnType<typeof reservationOf>,
  capacity: NodeReport["capacity"],
): Pick<PlacementRefusal, "tooSmall"> {
  if (cpuMillis <= capacity.cpuMillis && memoryBytes <= capacity.memoryBytes) return {};
  return { tooSmall: { needs: { cpuMillis, memoryBytes }, capacity } };
}

function findMissingAddress({ template }: PlacementRequest, { portAddresses }: NodeTraits) {
  return template.hostPorts.find(
    ({ address }) => address !== undefined && !(portAddresses?.[address] ?? isLoopback(address)),
  )?.address;
}

function findPortConflict(
  view: SchedulerView,
  usage: NodeUsage,
  { ports, leaving, template }: TaskRequirements & PlacementRequest,
): string | undefined {
  for (const key of ports) {
    const holder = findPortHolders(usage.hostPorts, key).find(({ id }) => !leaving.has(id));
    if (holder !== undefined) {
      return `host port ${key} is in use by ${fullTaskName(view.state, holder)}`;
    }
  }
  for (const port of template.hostPorts) {
    const [publisher] = view.publishedPorts.findConflicts(port);
    if (publisher !== undefined)
      return `port ${formatPortClaim(port)} is published on every node by ${publisher}`;
  }
  return undefined;
}
