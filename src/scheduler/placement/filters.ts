// The conditions that a node must meet to take a task, in the order in which they are checked.

import { pluralize } from "../../lib/index.ts";
import { formatBytes, formatCpus, formatCpusCompact } from "../../lib/units.ts";
import { formatPortClaim, isLoopback, type reservationOf } from "../../model/spec/index.ts";
import {
  describeUnmetConstraint,
  findPortHolders,
  findUnmetConstraint,
  fullTaskName,
  type NodeReport,
  type Task,
} from "../../model/state/index.ts";
import { isShuttingDown } from "../../model/state/scheduling/shutdown.ts";
import type { PlacementRefusal, RefusalCode } from "../explain/pending.ts";
import type { NodeInfo, SchedulerView } from "../scheduler-view.ts";
import type { NodeTraits } from "../scheduling-report.ts";
import { checkDevices, type DeviceRequirements } from "./devices.ts";
import type { NodeUsage, NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import type { topologyRefusals } from "./pod-topology.ts";
import type { StorageConstraint } from "./storage-search.ts";

/** The task's node-independent requirements, computed once per placement. */
export type TaskRequirements = {
  readonly volumes: readonly StorageConstraint[];
  readonly podFilter: boolean;
  readonly ports: readonly string[];
  readonly devices: DeviceRequirements;
  readonly reservation: ReturnType<typeof reservationOf>;
  readonly ignoresCordon: boolean;
  /** The priority class that the pod names, if it does not exist. */
  readonly missingClass: string | undefined;
  readonly topology: ReturnType<typeof topologyRefusals>;
  /** Set while a `pre_start` step has not run on the replica's storage. */
  readonly unprepared: Objection | undefined;
  /** Selects the tasks whose resources count as free. */
  readonly isReleased?: (task: Task) => boolean;
};

/** What the filters know of one task on one node. */
export type FilterInput = {
  readonly view: SchedulerView;
  readonly usages: NodeUsages;
  readonly request: PlacementRequest;
  readonly candidate: NodeInfo;
  readonly needs: TaskRequirements;
  /** Set by {@link usageOf}, so that a node which an early filter refuses does not pay for it. */
  usage: NodeUsage | undefined;
};

/** The message of a refusal, alone or with further fields. */
type Objection = string | Omit<PlacementRefusal, "nodeId" | "nodeName" | "code">;

type Filter = {
  readonly code: RefusalCode;
  /** Whether the filter concerns the task at all. Asked once, and not for each node. */
  readonly appliesTo?: (needs: TaskRequirements, request: PlacementRequest) => boolean;
  readonly check: (input: FilterInput) => Objection | false | undefined;
};

export const filters: readonly Filter[] = [
  // Data on another node explains more than a lack of capacity here.
  { code: "volume_elsewhere", appliesTo: ({ volumes }) => volumes.length > 0, check: checkStorage },
  {
    code: "not_alive",
    check: ({ view, candidate }) =>
      candidate.status !== "alive" && notAliveMessage(view, candidate),
  },
  { code: "draining", check: checkDraining },
  { code: "constraint", check: checkConstraints },
  {
    code: "cordoned",
    appliesTo: ({ ignoresCordon }) => !ignoresCordon,
    check: ({ candidate }) => candidate.node.isCordoned && "the node is cordoned",
  },
  {
    code: "priority_class",
    appliesTo: ({ missingClass }) => missingClass !== undefined,
    check: ({ needs }) => `the priority class ${needs.missingClass} does not exist`,
  },
  // The filters below pass a node without a report.
  {
    code: "no_report",
    check: ({ candidate }) => !candidate.report && "the node has not reported its capacity yet",
  },
  {
    code: "engine_silent",
    check: ({ candidate }) =>
      candidate.report?.isEngineSilent && "its container engine is not responding",
  },
  {
    code: "disk_unwritable",
    check: ({ candidate }) => candidate.report?.cannotWrite && "its disk takes no writes",
  },
  {
    code: "network_policy",
    appliesTo: ({ podFilter }) => podFilter,
    check: ({ candidate }) =>
      candidate.report?.lacksPodFilter && "it has no firewall to enforce the pod's NetworkPolicy",
  },
  {
    code: "constraint",
    appliesTo: (_, { template }) => template.hostPorts.length > 0,
    check: checkPortAddresses,
  },
  {
    code: "max_replicas_per_node",
    appliesTo: (_, { service }) => service.spec.placement.maxReplicasPerNode !== undefined,
    check: checkReplicaLimit,
  },
  {
    code: "pod_topology",
    appliesTo: ({ topology }) => Object.keys(topology).length > 0,
    check: ({ candidate, needs }) => needs.topology[candidate.node.id],
  },
  // Devices precede the shortages that trigger preemption, which would not help here.
  {
    code: "equipment",
    appliesTo: ({ devices: { devices, resources } }) => devices.length + resources.length > 0,
    check: checkEquipment,
  },
  { code: "insufficient_cpu", check: checkCpu },
  { code: "insufficient_memory", check: checkMemory },
  { code: "host_port_in_use", appliesTo: ({ ports }) => ports.length > 0, check: checkHostPorts },
  // Last, because the step runs only where the task could run.
  {
    code: "volume_elsewhere",
    appliesTo: ({ unprepared }) => unprepared !== undefined,
    check: ({ needs }) => needs.unprepared,
  },
];

/** The refusal codes, in the order in which the scheduler first checks for each. */
export const filterOrder: readonly RefusalCode[] = [...new Set(filters.map(({ code }) => code))];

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

function usageOf(input: FilterInput): NodeUsage {
  const { usages, needs, candidate } = input;
  const { id } = candidate.node;
  input.usage ??= needs.isReleased ? usages.without(id, needs.isReleased) : usages.of(id);
  return input.usage;
}

function checkStorage({ candidate, needs }: FilterInput): Objection | undefined {
  const elsewhere = needs.volumes.find(({ nodes }) => !nodes.includes(candidate.node.id));
  if (elsewhere === undefined) return undefined;
  const { why, nodes: _nodes, ...details } = elsewhere;
  return { message: why, ...details };
}

function checkDraining({ candidate: { node } }: FilterInput): Objection | undefined {
  if (node.eligibility !== "active") return "the node is draining";
  return isShuttingDown(node) ? "the node is shutting down" : undefined;
}

function checkConstraints({ request, candidate }: FilterInput): Objection | undefined {
  const unmet = findUnmetConstraint(request.service.spec, candidate);
  return unmet && describeUnmetConstraint(unmet, candidate);
}

function checkPortAddresses({
  request,
  candidate: { report },
}: FilterInput): Objection | undefined {
  const address = report && findMissingAddress(request, report);
  if (address === undefined) return undefined;
  return { message: `it does not have the address ${address} of a host port`, address };
}

function checkReplicaLimit({ request, candidate }: FilterInput): Objection | undefined {
  const limit = request.service.spec.placement.maxReplicasPerNode ?? Infinity;
  const siblings = request.siblings.get(candidate.node.id) ?? 0;
  if (siblings < limit) return undefined;
  return `it has ${pluralize(siblings, "replica")} and the limit is ${limit}`;
}

function checkEquipment(input: FilterInput): Objection | undefined {
  const { report } = input.candidate;
  return report && checkDevices(input.needs.devices, report.equipment, usageOf(input).resources);
}

function checkCpu(input: FilterInput): Objection | undefined {
  const { reservation } = input.needs;
  const capacity = input.candidate.report?.capacity;
  if (capacity === undefined || reservation.cpuMillis === undefined) return undefined;
  const free = capacity.cpuMillis - usageOf(input).cpuMillis;
  if (reservation.cpuMillis <= free) return undefined;
  return {
    message: `${formatCpus(reservation.cpuMillis)} needed, ${formatCpusCompact(free)} of ${formatCpusCompact(capacity.cpuMillis)} free`,
    missing: { cpuMillis: reservation.cpuMillis - free },
    ...checkTotalCapacity(reservation, capacity),
  };
}

function checkMemory(input: FilterInput): Objection | undefined {
  const { reservation } = input.needs;
  const capacity = input.candidate.report?.capacity;
  if (capacity === undefined || reservation.memoryBytes === undefined) return undefined;
  const free = capacity.memoryBytes - usageOf(input).memoryBytes;
  if (reservation.memoryBytes <= free) return undefined;
  return {
    message: `${formatBytes(reservation.memoryBytes)} of memory needed, ${formatBytes(free)} of ${formatBytes(capacity.memoryBytes)} free`,
    missing: { memoryBytes: reservation.memoryBytes - free },
    ...checkTotalCapacity(reservation, capacity),
  };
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

function checkHostPorts(input: FilterInput): Objection | undefined {
  const { view, needs, request } = input;
  const { leaving, template } = request;
  const usage = usageOf(input);
  for (const key of needs.ports) {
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
