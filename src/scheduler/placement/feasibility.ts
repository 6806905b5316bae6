import { serviceKey } from "../../lib/index.ts";
import {
  oneOffOrigin,
  reservationOf,
  runsPerNode,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { findUnmetConstraint, staticHostPorts, type Task } from "../../model/state/index.ts";
import { needsPodFilter } from "../../model/state/policies/task-policy.ts";
import { findPriority } from "../../model/state/scheduling/priority-classes.ts";
import type { PlacementRefusal } from "../explain/pending.ts";
import type { NodeInfo, SchedulerView } from "../scheduler-view.ts";
import { checkDevices, deviceRequirements } from "./devices.ts";
import { type FilterInput, filters, type TaskRequirements } from "./filters.ts";
import type { NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { topologyRefusals } from "./pod-topology.ts";
import { awaitPreparation } from "./prepared-copies.ts";
import { locateClaims, locateMounts, storageConstraints } from "./storage-constraints.ts";

/**
 * Returns a function that checks whether a node can take the task. Its result is the first filter
 * that fails, with its numbers.
 */
export function createFeasibilityCheck(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
  needs: TaskRequirements = taskRequirements(view, usages, request),
): (candidate: NodeInfo) => PlacementRefusal | undefined {
  const applicable = filters.filter(({ appliesTo }) => appliesTo?.(needs, request) ?? true);
  return (candidate) => {
    const input: FilterInput = { view, usages, request, candidate, needs, usage: undefined };
    for (const { code, check } of applicable) {
      const objection = check(input);
      if (objection === undefined || objection === false) continue;
      const { id: nodeId, name: nodeName } = candidate.node;
      return typeof objection === "string"
        ? { nodeId, nodeName, code, message: objection }
        : { nodeId, nodeName, code, ...objection };
    }
    return undefined;
  };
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
  const checkNode = createFeasibilityCheck(view, usages, request, needs);
  const refusals: PlacementRefusal[] = [];
  for (const candidate of view.nodesInOrder) {
    if (only !== undefined && candidate.node.id !== only) continue;
    const refusal = checkNode(candidate);
    if (refusal === undefined) return undefined;
    refusals.push(refusal);
  }
  return refusals;
}

export function taskRequirements(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
): TaskRequirements {
  const { spec } = request.service;
  const { toleratesCordon = false, priorityClass } = request.template.sandbox?.scheduling ?? {};
  const devices = deviceRequirements(request.template);
  return {
    ignoresCordon: toleratesCordon || runsPerNode(spec.mode),
    missingClass: findPriority(view.state, spec) ? undefined : priorityClass,
    podFilter: needsPodFilter(view.state, { ...spec, template: request.template }, request.slot),
    topology: topologyRefusals(view, usages, request),
    volumes: storageConstraints(view, usages, request),
    ports: staticHostPorts(request.template),
    devices,
    reservation: reservationOf(request.template),
    unprepared: awaitPreparation(view, request),
    // A generic resource is exclusive, so a hook cannot share it.
    ...(spec.hook && devices.resources.length === 0 && { isReleased: selectOriginTasks(spec) }),
  };
}

/** A hook inherits the reservations of its service, and so may use the room that it holds. */
function selectOriginTasks(hook: ServiceSpec): (task: Task) => boolean {
  const origin = serviceKey(hook.namespace, oneOffOrigin(hook) ?? "");
  return ({ service }) => service === origin;
}
