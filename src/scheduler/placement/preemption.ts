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
import type { Draft } from "../draft.ts";
import { explainMakingRoom, type Refusal } from "../explain/explain.ts";
import { type NodeFacts, priorityOf } from "../facts.ts";
import { preemptedReason } from "../reasons.ts";
import { occupies } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { type Candidate, chooseVictims } from "./victims.ts";

type Room = { readonly node: NodeFacts; readonly victims: readonly Candidate[] };

/**
 * Preempts lower-priority tasks for a task that fits nowhere, choosing the node with the fewest and
 * lowest victims. The freed capacity is reserved in this and later plans until the victims have
 * exited. Returns whether such a node exists.
 */
export function makeRoom(
  draft: Draft,
  request: PlacementRequest,
  refusals: readonly Refusal[],
): boolean {
  const { service, template, slot } = request;
  const priority = priorityOf(service);
  if (priority <= draft.facts.lowestPriority) return false;
  let best: Room | undefined;
  for (const { nodeId, code } of refusals) {
    if (!isShortOfRoom(code)) continue;
    const room = roomOn(draft, request, nodeId);
    if (room !== undefined && (best === undefined || costsLess(room, best))) best = room;
    if (best?.victims.length === 0) break;
  }
  if (best === undefined) return false;
  const place = { service: serviceKeyOf(service.spec), slot };
  const { id, name: nodeName } = best.node.node;
  const { state } = draft.facts;
  const coming = fullTaskName(state, { ...place, nodeId: id });
  for (const { task, priority: lower } of best.victims) {
    draft.stop(task, preemptedReason(coming, { higher: priority, lower }));
  }
  // Reserve the capacity with a placeholder task.
  draft.usages.add(
    {
      ...place,
      id: taskId(`reserved-for-${place.service}.${slot}-on-${id}`),
      revision: service.revision,
      nodeId: id,
      desired: "running",
      reason: "",
      createdAtMs: draft.facts.now,
    },
    templateResources(template),
  );
  const victims = best.victims.map(
    ({ task, priority: lower }) => `${fullTaskName(state, task)} (priority ${lower})`,
  );
  const missing = request.only === undefined ? place : { ...place, nodeName };
  draft.explain(explainMakingRoom(missing, { nodeName, victims }));
  return true;
}

function isShortOfRoom(code: Refusal["code"]): boolean {
  return (
    code === "insufficient_cpu" || code === "insufficient_memory" || code === "host_port_in_use"
  );
}

/** Chooses the victims on one node. There are none if its stopping tasks free enough. */
function roomOn(draft: Draft, request: PlacementRequest, nodeId: NodeId): Room | undefined {
  const { facts, usages } = draft;
  const node = facts.nodes.get(nodeId);
  if (node?.report === undefined) return undefined;
  const { capacity } = node.report;
  const ports = staticHostPorts(request.template);
  if (
    request.template.hostPorts.some((port) => facts.publishedPorts.findConflicts(port).length > 0)
  )
    return undefined;
  const usage = usages.of(nodeId);
  const holders = new Set<string>();
  for (const port of ports) {
    for (const holder of findPortHolders(usage.hostPorts, port)) holders.add(holder.id);
  }
  const candidates: Candidate[] = [];
  let stoppingCpu = 0;
  let stoppingMemory = 0;
  const priority = priorityOf(request.service);
  for (const task of draft.onNode(nodeId)) {
    if (!occupies(task, facts)) continue;
    const { cpuMillis = 0, memoryBytes = 0 } = taskResources(facts.state, task);
    const isNeeded = holders.has(task.id);
    const itsPriority = priorityOf(facts.state.services.get(task.service));
    if (task.desired === "stopped") {
      stoppingCpu += cpuMillis;
      stoppingMemory += memoryBytes;
      holders.delete(task.id);
    } else if (itsPriority < priority) {
      candidates.push({ task, priority: itsPriority, cpuMillis, memoryBytes, isNeeded });
      holders.delete(task.id);
    }
  }
  // A task that cannot be preempted holds a needed port.
  if (holders.size > 0) return undefined;
  const needs = reservationOf(request.template);
  const victims = chooseVictims(candidates, {
    cpuMillis: shortOf(needs.cpuMillis, capacity.cpuMillis - usage.cpuMillis + stoppingCpu),
    memoryBytes: shortOf(
      needs.memoryBytes,
      capacity.memoryBytes - usage.memoryBytes + stoppingMemory,
    ),
  });
  return victims === undefined ? undefined : { node, victims };
}

/** A task that reserves nothing fits even on an overcommitted node. */
function shortOf(needed: number | undefined, free: number): number {
  return needed === undefined ? 0 : needed - free;
}

/** Prefers fewer victims, then lower priorities. */
function costsLess(a: Room, b: Room): boolean {
  const highest = ({ victims }: Room) => Math.max(...victims.map(({ priority }) => priority));
  if (a.victims.length !== b.victims.length) return a.victims.length < b.victims.length;
  return highest(a) < highest(b);
}
