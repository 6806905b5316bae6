import { listCandidateFrontends, resolveTargetPort } from "../model/state/frontends/select-pods.ts";
import {
  type ClusterState,
  noObservations,
  type Observations,
  statusOf,
  type Task,
  tasksOf,
  templateOf,
} from "../model/state/index.ts";
import { containersByName } from "./pod.ts";
import type { Container } from "./runtime/index.ts";
import { containerNameOf } from "./task-record.ts";

/**
 * The ports that a new container is expected to listen on, derived from the tasks that it replaces.
 */
export type PortExpectation = {
  /** Whether it is an init container, which serves no requests. */
  readonly isInit: boolean;
  /** The TCP ports that its predecessors listen on. */
  readonly ports: readonly number[];
  /** Lists the TCP ports that frontends lead to at present. */
  readonly listTargetPorts?: () => readonly number[];
};

export function listTargetPorts({ taskId }: Container, state: ClusterState): readonly number[] {
  const task = state.tasks.get(taskId);
  const sandbox = task && templateOf(state, task)?.sandbox;
  if (task === undefined || sandbox === undefined) return [];
  return listCandidateFrontends(state, task.service)
    .flatMap(({ record }) => record.ports.filter(({ protocol }) => protocol === "tcp"))
    .flatMap((port) => resolveTargetPort(port, sandbox) ?? []);
}

export function findExpectedPorts(
  container: Container,
  state: ClusterState,
  observations: Observations = noObservations,
): PortExpectation {
  const task = state.tasks.get(container.taskId);
  const template = task && templateOf(state, task);
  if (task === undefined || template === undefined || template.sandbox)
    return { isInit: false, ports: [] };
  const predecessors = tasksOf(state, task.service).filter((other) => isSuccessor(task, other));
  const ports = predecessors.flatMap((other) => statusOf(observations, other)?.network?.tcp ?? []);
  return {
    isInit: containersByName(template).get(containerNameOf(container))?.role === "init",
    ports: [...new Set(ports)].sort((a, b) => a - b),
  };
}

/** Whether a task that this one is about to replace listens on one of these ports. */
export function isServedByPredecessor(
  task: Task,
  ports: readonly number[],
  state: ClusterState,
  observations: Observations = noObservations,
): boolean {
  return tasksOf(state, task.service).some((other) => {
    if (other.desired !== "running" || !isSuccessor(task, other)) return false;
    const status = statusOf(observations, other);
    // A daemon that has just started has no reports, and must not release an update by that.
    if (status === undefined) return other.slot === task.slot;
    return ports.some((port) => status.network?.tcp.includes(port));
  });
}

/** Tasks in other slots count too: in a stop-first update, they are the only predecessors left. */
function isSuccessor(task: Task, other: Task): boolean {
  if (other.id === task.id || task.run !== undefined) return false;
  const isOlder = (other.createdAtIndex ?? 0) < (task.createdAtIndex ?? 0);
  return isOlder && (other.slot === task.slot || other.revision !== task.revision);
}
