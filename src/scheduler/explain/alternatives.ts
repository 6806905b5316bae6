// Asks the placement code about other nodes: a better one for a running task, or a new one.

import { type NodeId, nodeId, taskId } from "../../lib/index.ts";
import { withEntry, withoutKey } from "../../lib/persistent-map.ts";
import {
  type Service,
  serviceKeyOf,
  type Task,
  tasksOf,
  templateResources,
} from "../../model/state/index.ts";
import { createFeasibilityCheck } from "../placement/feasibility.ts";
import { NodeUsages } from "../placement/node-usage.ts";
import { placeTask, ranksHigher } from "../placement/placement.ts";
import type { PlacementRequest } from "../placement/placement-request.ts";
import type { PlanInput } from "../plan.ts";
import { countByNode } from "../plan-draft.ts";
import { defaultSchedulerSettings, SchedulerView } from "../scheduler-view.ts";

type Input = Pick<PlanInput, "state" | "observations" | "now">;

/** A view that any node can build, without the leader's acks and timers. */
export function createDryRunView(input: Input): SchedulerView {
  const leaderSinceMs = Number.NEGATIVE_INFINITY;
  return new SchedulerView({
    assumesAcks: true,
    ...input,
    settings: defaultSchedulerSettings,
    leaderSinceMs,
  });
}

/** A request for a task of the newest revision, in a slot without a history. */
export function createPlainRequest(
  { state }: SchedulerView,
  service: Service,
  slot: number,
): PlacementRequest {
  const active = tasksOf(state, serviceKeyOf(service.spec)).filter(
    ({ desired, result }) => desired === "running" && result === undefined,
  );
  const { template } = service.spec;
  return {
    service,
    template,
    slot,
    siblings: countByNode(active),
    failures: new Map(),
    only: undefined,
    leaving: new Set(),
  };
}

/** Where a task would be placed today, if that node is clearly better than its own. */
export function findBetterNode(input: Input, service: Service, task: Task) {
  const state = { ...input.state, tasks: withoutKey(input.state.tasks, task.id) };
  const view = createDryRunView({ ...input, state });
  const usages = new NodeUsages(view);
  const request = createPlainRequest(view, service, task.slot);
  const placement = placeTask(view, usages, request);
  if (placement.kind === "unplaceable") return undefined;
  const [best, current] = [view.node(placement.nodeId), view.node(task.nodeId)];
  return best && current && ranksHigher(view, usages, request, [best, current])
    ? placement
    : undefined;
}

/** Where the first replicas of some services would go if they were placed now, in this order. */
export function predictNodes(
  input: Input,
  services: readonly Service[],
): readonly (NodeId | undefined)[] {
  const view = createDryRunView(input);
  const usages = new NodeUsages(view);
  return services.map((service, i) => {
    const request = createPlainRequest(view, service, 1);
    const placement = placeTask(view, usages, request);
    if (placement.kind === "unplaceable") return undefined;
    const task: Task = {
      id: taskId(`supposed-${i}`),
      service: serviceKeyOf(service.spec),
      revision: service.revision,
      slot: request.slot,
      nodeId: placement.nodeId,
      desired: "running",
      createdAtMs: input.now,
      reason: "",
    };
    usages.add(task, templateResources(request.template));
    usages.addVolumes(task, request.template);
    return task.nodeId;
  });
}

/**
 * Returns a test of whether a replica could run on an empty node of any size that has the labels,
 * platform and devices of `model`.
 */
export function simulateNewNode(
  { state, observations, now }: Input,
  model: NodeId,
): (service: Service, slot: number) => boolean {
  const [labels, sample] = [state.nodes.get(model)?.labels, observations.reports.get(model)];
  if (labels === undefined || sample === undefined) return () => false;
  const id = nodeId("(new)");
  const node = {
    id,
    name: id,
    address: "",
    labels,
    eligibility: "active",
    admittedAtMs: now,
  } as const;
  const capacity = { cpuMillis: Infinity, memoryBytes: Infinity };
  const report = {
    ...sample,
    nodeId: id,
    capacity,
    appliedIndex: state.index,
    isEngineSilent: false,
    cannotWrite: false,
    tasks: [],
    volumes: [],
    portAddresses: {},
  };
  const view = createDryRunView({
    state: { ...state, nodes: withEntry(state.nodes, id, node) },
    observations: {
      members: withEntry(observations.members, id, { status: "alive", sinceMs: now }),
      reports: withEntry(observations.reports, id, report),
    },
    now,
  });
  const [usages, candidate] = [new NodeUsages(view), view.node(id)];
  return (service, slot) =>
    candidate !== undefined &&
    createFeasibilityCheck(view, usages, createPlainRequest(view, service, slot))(candidate) ===
      undefined;
}
