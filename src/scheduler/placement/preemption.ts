import { type NodeId, taskId } from "../../lib/index.ts";
import { reservationOf } from "../../model/spec/index.ts";
import {
  findPortHolders,
  fullTaskName,
  serviceKeyOf,
  staticHostPorts,
  taskResources,
  templateResources,
} from "../../model/state/index.ts";
import { findPriority } from "../../model/state/scheduling/priority-classes.ts";
import { explainPreempting, type PlacementRefusal } from "../explain/pending.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { type NodeInfo, priorityOf } from "../scheduler-view.ts";
import { holdsResources } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { chooseVictims, type PreemptionCandidate } from "./victims.ts";

type Preemption = { readonly node: NodeInfo; readonly victims: readonly PreemptionCandidate[] };

/** Refusals that no preemption resolves. Replicas that fail alike share one list. */
const unresolvable = new WeakSet<readonly PlacementRefusal[]>();

/**
 * Preempts lower-priority tasks for a task that fits nowhere, choosing the node with the fewest and
 * lowest victims. The freed capacity is reserved in this and later plans until the victims have
 * exited. Returns whether such a node exists.
 */
export function preempt(
  draft: PlanDraft,
  request: PlacementRequest,
  refusals: readonly PlacementRefusal[],
): boolean {
  const { service, template, slot } = request;
  const { value: priority = 0, preempts } = findPriority(draft.view.state, service.spec) ?? {};
  if (priority <= draft.view.lowestPriority) return false;
  if (!preempts || unresolvable.has(refusals)) return false;
  let best: Preemption | undefined;
  for (const { nodeId, code, tooSmall } of refusals) {
    if (!isPreemptionUseful(code) || tooSmall !== undefined) continue;
    const option = planPreemption(draft, request, nodeId);
    if (option !== undefined && (best === undefined || costsLess(option, best))) best = option;
    if (best?.victims.length === 0) break;
  }
  if (best === undefined) {
    unresolvable.add(refusals);
    return false;
  }
  const replica = { service: serviceKeyOf(service.spec), slot };
  const { id, name: nodeName } = best.node.node;
  const { state } = draft.view;
  const preemptor = fullTaskName(state, { ...replica, nodeId: id });
  for (const { task, priority: lower } of best.victims) {
    draft.stop(task, {
      code: "preempted",
      preemptor,
      preemptorPriority: priority,
      priority: lower,
    });
  }
  // Reserve the capacity with a placeholder task.
  draft.usages.add(
    {
      ...replica,
      id: taskId(`reserved-for-${replica.service}.${slot}-on-${id}`),
      revision: service.revision,
      nodeId: id,
      desired: "running",
      reason: "",
      createdAtMs: draft.view.now,
    },
    templateResources(template),
  );
  const victims = best.victims.map(
    ({ task, priority: lower }) => `${fullTaskName(state, task)} (priority ${lower})`,
  );
  const missing = request.only === undefined ? replica : { ...replica, nodeName };
  draft.explain(explainPreempting(missing, { nodeName, victims }));
  return true;
}

function isPreemptionUseful(code: PlacementRefusal["code"]): boolean {
  return (
    code === "insufficient_cpu" || code === "insufficient_memory" || code === "host_port_in_use"
  );
}

/** Chooses the victims on one node. There are none if its stopping tasks free enough. */
function planPreemption(
  draft: PlanDraft,
  request: PlacementRequest,
  nodeId: NodeId,
): Preemption | undefined {
  const { view, usages } = draft;
  const node = view.node(nodeId);
  if (node?.report === undefined) return undefined;
  const { capacity } = node.report;
  const ports = staticHostPorts(request.template);
  if (request.template.hostPorts.some((port) => view.publishedPorts.findConflicts(port).length > 0))
    return undefined;
  const usage = usages.of(nodeId);
  const holders = new Set<string>();
  for (const port of ports) {
    for (const holder of findPortHolders(usage.hostPorts, port)) holders.add(holder.id);
  }
  const candidates: PreemptionCandidate[] = [];
  let stoppingCpu = 0;
  let stoppingMemory = 0;
  const priority = priorityOf(request.service, view.state);
  for (const task of draft.tasksOnNode(nodeId)) {
    if (!holdsResources(task, view)) continue;
    const { cpuMillis = 0, memoryBytes = 0 } = taskResources(view.state, task);
    const holdsNeededPort = holders.has(task.id);
    const taskPriority = priorityOf(view.service(task.service), view.state);
    if (task.desired === "stopped") {
      stoppingCpu += cpuMillis;
      stoppingMemory += memoryBytes;
      holders.delete(task.id);
    } else if (taskPriority < priority) {
      candidates.push({ task, priority: taskPriority, cpuMillis, memoryBytes, holdsNeededPort });
      holders.delete(task.id);
    }
  }
  // A task that cannot be preempted holds a needed port.
  if (holders.size > 0) return undefined;
  const needs = reservationOf(request.template);
  const victims = chooseVictims(candidates, {
    cpuMillis: shortfall(needs.cpuMillis, capacity.cpuMillis - usage.cpuMillis + stoppingCpu),
    memoryBytes: shortfall(
      needs.memoryBytes,
      capacity.memoryBytes - usage.memoryBytes + stoppingMemory,
    ),
  });
  return victims === undefined ? undefined : { node, victims };
}

/** A task that reserves nothing fits even on an overcommitted node. */
function shortfall(needed: number | undefined, free: number): number {
  return needed === undefined ? 0 : needed - free;
}

/** Prefers fewer victims, then lower priorities. */
function costsLess(a: Preemption, b: Preemption): boolean {
  const highest = ({ victims }: Preemption) => Math.max(...victims.map(({ priority }) => priority));
  if (a.victims.length !== b.victims.length) return a.victims.length < b.victims.length;
  return highest(a) < highest(b);
}
