// Decides whether the cluster can do without a node. Each reason is a clause about that node.

import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { withEntry } from "../../../lib/persistent-map.ts";
import { findRecordedData } from "../../../model/state/automation/added-nodes.ts";
import {
  type ClusterNode,
  fullTaskName,
  memberStatus,
  tasksOnNode,
} from "../../../model/state/index.ts";
import { isShuttingDown } from "../../../model/state/scheduling/shutdown.ts";
import { createDryRunView, type Explanations, explainPending } from "../../../scheduler/index.ts";
import {
  findDisruptionBlocker,
  isActive,
  mayHoldFiles,
  type PlanningInput,
} from "../disruption.ts";

export type IdleInput = PlanningInput & { readonly voters: readonly NodeId[] };

/** Says why a node is not idle. */
export function findKeepReason(input: IdleInput, node: ClusterNode): string | undefined {
  if (node.eligibility === "drain") return "an operator has drained it";
  return findRemovalBlocker(input, node) ?? findStayingTask(input, node);
}

/** Says why the drain of an idle node must be undone. */
export function findResumeReason(
  input: IdleInput,
  node: ClusterNode,
  explanations: Explanations,
): string | undefined {
  const blocker = findRemovalBlocker(input, node);
  if (blocker !== undefined) return blocker;
  const waiting = new Set(
    [...explanations.values()]
      .flat()
      .filter(({ cause }) => cause === "unplaceable")
      .map(({ service }) => service),
  );
  const task = [
    ...tasksOnNode(input.state, node.id),
    ...planWith(input, { ...node, eligibility: "active" }, waiting),
  ].find(
    (each) =>
      each.nodeId === node.id &&
      isActive(each) &&
      waiting.has(each.service) &&
      !isGlobal(input, each.service),
  );
  return task && `${task.service} needs its capacity`;
}

/** Whether a node has confirmed that all of its tasks have exited. */
export function isEmpty(input: PlanningInput, { id }: ClusterNode): boolean {
  const view = createDryRunView(input);
  return tasksOnNode(input.state, id).every(
    (task) => task.result !== undefined || view.hasEnded(task),
  );
}

function findRemovalBlocker(input: IdleInput, { id, isCordoned }: ClusterNode): string | undefined {
  const { state, observations, voters } = input;
  const isUp = (node: NodeId) =>
    state.nodes.has(node) && memberStatus(observations, node) === "alive";
  const report = observations.reports.get(id);
  if (isCordoned) return "it is cordoned";
  if (state.nodes.values().some(isShuttingDown)) return "a node is shutting down";
  const recorded = findRecordedData(state, id);
  if (recorded !== undefined) return `it holds data of ${recorded}`;
  if (report?.replication?.pools.length) return "it holds a volume pool";
  if (!isUp(id) || !report || report.isEngineSilent)
    return "it cannot confirm that it holds no data";
  if (!voters.every(isUp)) return "a voter is down or being replaced";
  const isLast = !state.nodes
    .values()
    .some((other) => other.id !== id && other.eligibility === "active" && isUp(other.id));
  return isLast ? "it is the last node that accepts tasks" : undefined;
}

function findStayingTask(input: PlanningInput, node: ClusterNode): string | undefined {
  const { state } = input;
  const view = createDryRunView(input);
  const tasks = tasksOnNode(state, node.id).filter(isActive);
  const busy = tasks.find((task) => task.run !== undefined || mayHoldFiles(view, task));
  if (busy) return `${busy.service} ${busy.run ? "is running a job" : "can write files"} on it`;
  const replicas = tasks.filter(({ service }) => !isGlobal(input, service));
  for (const task of replicas) {
    const service = state.services.get(task.service);
    // A drain ignores the update order, and would run both tasks at once.
    if (service?.spec.update.order === "stop-first")
      return `${task.service} stops a task before it starts the next`;
    const blocker = service && findDisruptionBlocker(view, service, task);
    if (blocker) return `${task.service} ${blocker}`;
  }
  const services = new Set(replicas.map(({ service }) => service));
  // A task that would preempt others or have to stop first gets no successor in this plan.
  const successors = planWith(input, { ...node, eligibility: "drain" }, services);
  const staying = replicas.find(({ id }) => !successors.some(({ replaces }) => replaces === id));
  return staying && `no other node can start a replacement for ${fullTaskName(state, staying)}`;
}

function isGlobal({ state }: PlanningInput, key: ServiceKey): boolean {
  return state.services.get(key)?.spec.mode.kind === "global";
}

/** The tasks that the scheduler would create for some services after a change to a node. */
function planWith(input: PlanningInput, node: ClusterNode, only: ReadonlySet<ServiceKey>) {
  const state = { ...input.state, nodes: withEntry(input.state.nodes, node.id, node) };
  return explainPending({ ...input, state, only }).command?.create ?? [];
}
