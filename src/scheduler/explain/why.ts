// Explains a service's placement for `skein why`, by running the scheduler without submitting its
// plan.

import { type NodeId, type ServiceKey, taskId } from "../../lib/index.ts";
import { editMap } from "../../lib/persistent-map.ts";
import { runsPerNode } from "../../model/spec/index.ts";
import { tasksOf } from "../../model/state/index.ts";
import {
  createFeasibilityCheck,
  fitsWhenEmpty,
  taskRequirements,
} from "../placement/feasibility.ts";
import type { TaskRequirements } from "../placement/filters.ts";
import { NodeUsages } from "../placement/node-usage.ts";
import { describeLoad } from "../placement/placement.ts";
import type { PlacementRequest } from "../placement/placement-request.ts";
import { type Plan, type PlanInput, plan } from "../plan.ts";
import { PlanDraft } from "../plan-draft.ts";
import { priorityOf, type SchedulerView } from "../scheduler-view.ts";
import { createDryRunView, createPlainRequest } from "./alternatives.ts";
import type { PendingReplica } from "./pending.ts";

/** Whether one node could take another task of a service, and why. */
export type NodeVerdict = {
  readonly nodeId: NodeId;
  readonly nodeName: string;
  readonly fits: boolean;
  readonly message: string;
};

export type ServiceExplanation = {
  readonly pending: readonly PendingReplica[];
  readonly nodes: readonly NodeVerdict[];
  /** The wall-clock time at which an update that waits for its `delay` continues. */
  readonly delayedUntilMs: number | undefined;
};

/**
 * Explains why a service's replicas are pending, and whether each node could take one more. Any
 * node can compute this. Unless `assumesAcks` is false, these dry runs need no acks.
 */
export function explainService(
  input: Pick<PlanInput, "state" | "observations" | "now" | "assumesAcks">,
  key: ServiceKey,
): ServiceExplanation | undefined {
  const service = input.state.services.get(key);
  if (service === undefined) return undefined;
  const newTaskId = () => taskId("dry-run");
  const alone = explainPending({ ...input, only: new Set([key]) });
  // Other services matter only if this one wants capacity that they may get first.
  const competes =
    alone.command !== undefined ||
    alone.explanations.get(key)?.some(({ reason }) => reason === "preempting");
  const { explanations, delayedUntilMs } = competes ? explainPending(input) : alone;
  const view = createDryRunView(input);
  const draft = new PlanDraft(view, newTaskId);
  const slots = draft.runningTasks(key).map(({ slot }) => slot);
  const request = createPlainRequest(view, service, Math.max(0, ...slots) + 1);
  const isPerNode = runsPerNode(service.spec.mode);
  const needs = permanentRequirements(view, draft.usages, request);
  const checkNode = createFeasibilityCheck(view, draft.usages, request, needs);
  const nodes = view.nodesInOrder.map((node): NodeVerdict => {
    const { id, name } = node.node;
    if (isPerNode && request.siblings.has(id) && view.isAlive(id)) {
      return { nodeId: id, nodeName: name, fits: false, message: "it already runs its one task" };
    }
    const refusal = checkNode(node);
    const message = refusal?.message ?? describeLoad(draft.usages, request, node);
    return { nodeId: id, nodeName: name, fits: refusal === undefined, message };
  });
  return { pending: explanations.get(key) ?? [], nodes, delayedUntilMs: delayedUntilMs?.get(key) };
}

/** Whether any node could take a task of a service if the service's current tasks were gone. */
export function isSchedulable(
  input: Pick<PlanInput, "state" | "observations" | "now">,
  key: ServiceKey,
): boolean {
  const service = input.state.services.get(key);
  if (service === undefined) return false;
  const tasks = editMap(input.state.tasks);
  for (const { id } of tasksOf(input.state, key)) tasks.delete(id);
  const view = createDryRunView({ ...input, state: { ...input.state, tasks: tasks.finish() } });
  const request = createPlainRequest(view, service, 1);
  // It could preempt other services.
  if (priorityOf(service, input.state) > view.lowestPriority) return fitsWhenEmpty(view, request);
  const usages = new NodeUsages(view);
  const needs = permanentRequirements(view, usages, request);
  const checkNode = createFeasibilityCheck(view, usages, request, needs);
  return view.nodesInOrder.some((node) => checkNode(node) === undefined);
}

/** Ignores transient waits, since no node probes storage for a hypothetical task. */
function permanentRequirements(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
): TaskRequirements {
  const needs = taskRequirements(view, usages, request);
  const isPerNode = runsPerNode(request.service.spec.mode);
  return { ...needs, volumes: needs.volumes.filter(({ wait }) => !wait && !isPerNode) };
}

/** Returns why replicas of these services are pending, and when that may change by itself. */
export function explainPending(
  input: Pick<
    PlanInput,
    "state" | "observations" | "now" | "leaderSinceMs" | "silentForMs" | "only" | "assumesAcks"
  >,
): Plan {
  let ids = 0;
  const newTaskId = () => {
    ids += 1;
    return taskId(`dry-run-${ids}`);
  };
  return plan({ assumesAcks: true, ...input, newTaskId });
}
