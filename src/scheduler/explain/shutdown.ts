// What a node that shuts down has to wait for, and what waits for its return.

import type { NodeId } from "../../lib/index.ts";
import {
  type ClusterState,
  isFinal,
  isServing,
  type Task,
  tasksOnNode,
} from "../../model/state/index.ts";
import { isRepeatableJob } from "../../model/state/migrations.ts";
import { isInService, isShuttingDown } from "../../model/state/scheduling/shutdown.ts";
import { findAwaitedMemberOfAny, observeMembers } from "../../model/state/volumes/store-turns.ts";
import { isFailing } from "../failures.ts";
import type { Plan, PlanInput } from "../plan.ts";
import type { SchedulerView } from "../scheduler-view.ts";
import { createDryRunView } from "./alternatives.ts";
import type { PendingReplica } from "./pending.ts";
import { explainPending } from "./why.ts";

type Input = Pick<PlanInput, "state" | "observations" | "now">;

/** The tasks whose stop would be noticed: serving replicas, and jobs that cannot run again. */
export function listTasksWorthWaitingFor(input: Input, node: NodeId): readonly Task[] {
  const view = createDryRunView(input);
  return tasksOnNode(input.state, node).filter((task) => {
    const spec = view.service(task.service)?.spec;
    const status = view.status(task);
    if (spec === undefined || status === undefined || task.desired !== "running") return false;
    if (task.run !== undefined) return !isRepeatableJob(spec, input);
    return spec.mode.kind === "replicated" && isServing(status);
  });
}

/** Of those tasks, the jobs that still run, and the replicas whose successor is on its way. */
export function selectUnfinished(input: Input, tasks: readonly Task[]): readonly Task[] {
  const view = createDryRunView(input);
  const plan = explainPending({ ...input, only: new Set(tasks.map(({ service }) => service)) });
  const hasTarget = hasNodeInService(view);
  return tasks.filter((task) => {
    if (task.run === undefined) return hasTarget && isMoving(view, plan, task);
    const status = view.status(task);
    return status !== undefined && !isFinal(status);
  });
}

/** Whether a member of a store on this node has to keep running until another one serves again. */
export function awaitsMember(input: Input, node: NodeId): boolean {
  // If every node shuts down, no member is coming back.
  if (!hasNodeInService(createDryRunView(input))) return false;
  const wait = findAwaitedMemberOfAny(observeMembers(input), tasksOnNode(input.state, node));
  return wait !== undefined;
}

function hasNodeInService({ nodesInOrder }: SchedulerView): boolean {
  return nodesInOrder.some(({ node, status }) => status === "alive" && isInService(node));
}

function isMoving(view: SchedulerView, plan: Plan, original: Task): boolean {
  const service = view.service(original.service);
  if (service === undefined) return false;
  const isInSlot = (other: Pick<Task, "service" | "slot">) =>
    other.service === original.service && other.slot === original.slot;
  const desired = [...view.committedTasks(original.service), ...(plan.command?.create ?? [])]
    .filter(isInSlot)
    .filter((task) => task.desired === "running");
  const successors = desired.filter(({ nodeId }) => !isShuttingDown(view.node(nodeId)?.node));
  if (successors.some((task) => view.isReady(task))) return false;
  if (successors.length > 0) return successors.some((task) => !isFailing(view, service, task));
  const pending = plan.explanations.get(original.service)?.find(isInSlot);
  if (pending?.cause === "unplaceable") return pending.nodes.some(({ wait }) => wait !== undefined);
  return pending !== undefined || desired.length > 0;
}

/** Whether a node that is shut down may take the replica once it has returned. */
export function awaitsReturn(state: ClusterState, { nodes }: PendingReplica): boolean {
  return nodes.some(
    ({ nodeId, code }) => code !== "volume_elsewhere" && isShuttingDown(state.nodes.get(nodeId)),
  );
}
