// Builds the task statuses that a node gossips, from its containers and task records.

import type { TaskId } from "../lib/index.ts";
import { reportedFailure, truncateTexts } from "../model/reasons/failure.ts";
import type { TaskFailure } from "../model/reasons/schemas.ts";
import type { TaskTemplate } from "../model/spec/index.ts";
import {
  type ContainerStatus,
  isFinal,
  phaseOrder,
  type Task,
  type TaskNetwork,
  type TaskPhase,
  type TaskResult,
  type TaskStatus,
} from "../model/state/index.ts";
import { resultFailureOf } from "../model/state/stored-reasons.ts";
import type { ContainerHealth } from "./health/health.ts";
import { aggregatePodHealth, buildContainerStatuses, isPodUp } from "./pod-status.ts";
import { type Container, formatEngineName } from "./runtime/index.ts";
import { isSandbox, isSandboxed } from "./runtime/sandbox.ts";
import type { Pod } from "./sandbox/observe-pod.ts";
import { reportPod } from "./sandbox/pod-report.ts";
import type { ProbeLookup } from "./sandbox/probe-monitor.ts";
import {
  emptyTaskRecord,
  hasStartGrace,
  isKeptAfterFailure,
  isRunning,
  restartsOf,
  type TaskRecord,
} from "./task-record.ts";

/** The stage of a task's in-flight action. */
export type TaskActivity = "preparing" | "starting" | "stopping";

export type ReportInput = {
  readonly tasks: readonly Task[];
  readonly containers: readonly Container[];
  /** Whether the task had an action in flight while containers were listed. */
  readonly isChanging: (taskId: TaskId) => boolean;
  readonly records: ReadonlyMap<TaskId, TaskRecord>;
  readonly activityOf: (taskId: TaskId) => TaskActivity | undefined;
  readonly healthOf: (containerId: string) => ContainerHealth | undefined;
  readonly probeStateOf?: ProbeLookup;
  readonly throttledPercentOf?: (containerId: string) => number;
  readonly networkOf: (taskId: TaskId) => TaskNetwork | undefined;
  readonly templateOf: (task: Task) => TaskTemplate | undefined;
  /** The previously reported statuses. */
  readonly previous: readonly TaskStatus[];
  /** Wall clock, ms. */
  readonly now: number;
  /** Monotonic time, on which restart delays are based. */
  readonly monotonicMs: number;
};

const maxMessageLength = 1_000;

/**
 * Returns the statuses of this node's tasks and of running orphan containers. For each task,
 * `(restarts, phase)` never decreases.
 */
export function reportTasks(input: ReportInput): readonly TaskStatus[] {
  const previous = new Map(input.previous.map((status) => [status.taskId, status]));
  const containers = Map.groupBy(input.containers, ({ taskId }) => taskId);
  const statuses: TaskStatus[] = [];
  for (const task of input.tasks) {
    const taskContainers = containers.get(task.id) ?? [];
    const before = previous.get(task.id);
    const template = input.templateOf(task);
    const status = template?.sandbox
      ? buildSandboxedStatus(input, { task, template, listed: taskContainers })
      : buildTaskStatus(input, task, taskContainers);
    if (status !== undefined) {
      statuses.push(
        keepMonotonic(
          withVolumes(withThrottling(input, status, taskContainers), taskContainers, before),
          before,
        ),
      );
    }
    containers.delete(task.id);
  }
  for (const [taskId, unknown] of containers) {
    const running = unknown.find(isRunning);
    if (running === undefined) continue;
    const isStopping = input.activityOf(taskId) === "stopping";
    const status = buildRunningStatus(input, running, isStopping ? "stopping" : "running", "none");
    statuses.push(keepMonotonic(status, previous.get(taskId)));
  }
  return statuses
    .map((status) => withNetwork(input, status))
    .sort((a, b) => (a.taskId < b.taskId ? -1 : 1));
}

function buildTaskStatus(
  input: ReportInput,
  task: Task,
  containers: readonly Container[],
): TaskStatus | undefined {
  const record = input.records.get(task.id);
  const running = containers.filter(isRunning).sort((a, b) => restartsOf(b) - restartsOf(a))[0];
  const template = input.templateOf(task);
  const isPod = template?.pod !== undefined;
  const podStatuses = isPod
    ? buildContainerStatuses(template, record, containers, input.healthOf)
    : [];
  const pod = isPod ? { containers: podStatuses } : {};
  // A finished task reports a container that still runs, since it may write to its successor's
  // volumes.
  const stillRunning = running === undefined ? {} : { containerId: running.id };
  if (task.result !== undefined) {
    return { ...buildFinishedStatus(input, task, record, task.result), ...stillRunning, ...pod };
  }
  if (record?.final !== undefined) {
    const isReplaced = template !== undefined && !isKeptAfterFailure(task, template);
    const phase = isReplaced && running !== undefined ? "stopping" : record.final;
    return { ...buildInactiveStatus(input, task, record, phase), ...stillRunning, ...pod };
  }
  if (task.desired === "stopped") {
    if (running !== undefined) {
      return { ...buildRunningStatus(input, running, "stopping", "none", record), ...pod };
    }
    return isGone(input, task, containers)
      ? undefined
      : { ...buildInactiveStatus(input, task, record, "stopping"), ...pod };
  }
  const main = isPod ? findRunningMain(podStatuses, containers) : running;
  if (main !== undefined) {
    const unknown = template?.healthCheck === undefined ? "none" : "starting";
    const health = isPod
      ? aggregatePodHealth(podStatuses)
      : (input.healthOf(main.id)?.health ?? unknown);
    const status = {
      ...buildRunningStatus(input, main, "running", health, record),
      ...startGraceFields(input, record, containers),
    };
    return isPod
      ? { ...status, ...pod, sinceMs: podUpSinceMs(input, podStatuses, containers) }
      : status;
  }
  const isStarting =
    input.activityOf(task.id) === "starting" ||
    podStatuses.some(({ state }) => state !== "waiting");
  return {
    ...buildInactiveStatus(input, task, record, isStarting ? "starting" : "preparing"),
    ...pod,
    ...startGraceFields(input, record, containers),
  };
}

function isGone(input: ReportInput, { id }: Task, containers: readonly Container[]): boolean {
  return containers.length === 0 && input.activityOf(id) === undefined && !input.isChanging(id);
}

function buildSandboxedStatus(input: ReportInput, pod: Pod): TaskStatus | undefined {
  const { task, listed } = pod;
  const record = input.records.get(task.id);
  const { phase, health, isInStartGrace, upSinceMs, containers, summary } = reportPod(
    pod,
    record,
    input.probeStateOf,
  );
  const running = containers.filter(({ state }) => state === "running");
  const { containerId } = running.find(({ role }) => role === "main") ?? running[0] ?? {};
  const common = { containers, ...(containerId && { containerId }) };
  if (task.result !== undefined)
    return { ...buildFinishedStatus(input, task, summary, task.result), ...common };
  if (phase === "stopping" && isGone(input, task, listed)) return undefined;
  const sandbox = listed.find((each) => isSandbox(each) && isRunning(each));
  const pause = sandbox && findPauseFailure({ ...input, containers: listed }, sandbox);
  return {
    ...buildInactiveStatus(input, task, summary, phase),
    ...common,
    health,
    ...(isInStartGrace && { isInStartGrace }),
    ...(sandbox && { endpoints: sandbox.endpoints, hostPorts: sandbox.hostPorts }),
    ...(pause && { ...failureFields(pause), isPaused: true }),
    ...(phase === "running" && { sinceMs: upSinceMs }),
  };
}

function buildRunningStatus(
  input: ReportInput,
  container: Container,
  phase: "running" | "stopping",
  observedHealth: TaskStatus["health"],
  record?: TaskRecord,
): TaskStatus {
  const { state } = container;
  const pause = findPauseFailure(input, container);
  // Report a paused container as starting. Unhealthy would count as a failure of its revision.
  const health = pause === undefined || phase === "stopping" ? observedHealth : "starting";
  const probe = input.healthOf(container.id);
  // Without an earlier failure, only the probe result explains why a starting task gets no traffic.
  const isProbeRelevant =
    health === "unhealthy" || (health === "starting" && record?.failure === undefined);
  const current = isProbeRelevant
    ? describeHealthFailure(probe, container, input.networkOf(container.taskId))
    : undefined;
  return {
    taskId: container.taskId,
    phase,
    health,
    restarts: restartsOf(container),
    ...externalFailureFields(record),
    ...(pause === undefined ? {} : { isPaused: true }),
    containerId: container.id,
    endpoints: container.endpoints,
    hostPorts: container.hostPorts,
    // The exit code of the previous run.
    ...(record?.exitCode === undefined ? {} : { exitCode: record.exitCode }),
    ...failureFields(pause ?? current ?? record?.failure),
    sinceMs:
      phase === "running" && state.kind === "running"
        ? upSinceMs(input, container, state)
        : input.now,
  };
}

function startGraceFields(
  { healthOf }: ReportInput,
  record: TaskRecord | undefined,
  containers: readonly Container[],
): Pick<TaskStatus, "isInStartGrace"> {
  const unhealthy = containers
    .flatMap(({ id }) => healthOf(id) ?? [])
    .filter(({ health }) => health === "unhealthy");
  const isInStartGrace =
    unhealthy.length > 0 && unhealthy.every((each) => hasStartGrace(record, each));
  return isInStartGrace ? { isInStartGrace } : {};
}

function withThrottling(
  { throttledPercentOf }: ReportInput,
  status: TaskStatus,
  containers: readonly Container[],
): TaskStatus {
  const throttledPercent = Math.max(
    0,
    ...containers.map(({ id }) => throttledPercentOf?.(id) ?? 0),
  );
  return throttledPercent === 0 ? status : { ...status, throttledPercent };
}

function withNetwork({ networkOf }: ReportInput, status: TaskStatus): TaskStatus {
  const network = networkOf(status.taskId);
  return network === undefined ? status : { ...status, network };
}

/** Keeps `holdsVolumes` set while the task is down or between containers. */
function withVolumes(
  status: TaskStatus,
  containers: readonly Container[],
  before: TaskStatus | undefined,
): TaskStatus {
  // The anonymous volumes of a sandboxed pod end with their containers.
  if (containers.some(isSandboxed)) return status;
  const holdsVolumes = [before, ...containers].some((each) => each?.holdsVolumes === true);
  return holdsVolumes ? { ...status, holdsVolumes } : status;
}

/** Returns a failure if any of the task's containers is paused, so that it gets no traffic. */
function findPauseFailure(
  { containers }: ReportInput,
  { taskId }: Container,
): TaskFailure | undefined {
  const paused = containers.find(
    (each) => each.taskId === taskId && each.state.kind === "running" && each.state.isPaused,
  );
  if (paused === undefined) return undefined;
  const name = formatEngineName(paused.labels);
  const message = `paused by somebody outside Skein; to resume it, run: docker unpause ${name}`;
  return { reason: "paused", message, details: { engineName: name } };
}

/** Returns the later of the container's start and its first successful probe. */
function upSinceMs(
  { healthOf }: ReportInput,
  { id }: Container,
  { startedAtMs }: { readonly startedAtMs: number },
): number {
  return Math.max(startedAtMs, healthOf(id)?.healthySinceMs ?? 0);
}

/** Returns a pod's main container once the whole pod is up. */
function findRunningMain(
  podStatuses: readonly ContainerStatus[],
  containers: readonly Container[],
): Container | undefined {
  const main = podStatuses.find(({ role }) => role === "main");
  return isPodUp(podStatuses) ? containers.find(({ id }) => id === main?.containerId) : undefined;
}

/** Returns the time at which the last of a pod's containers came up. */
function podUpSinceMs(
  input: ReportInput,
  podStatuses: readonly ContainerStatus[],
  containers: readonly Container[],
): number {
  const ids = new Set(podStatuses.map(({ containerId }) => containerId));
  const running = containers.filter(({ id }) => ids.has(id));
  return Math.max(
    ...running.map((each) =>
      each.state.kind === "running" ? upSinceMs(input, each, each.state) : 0,
    ),
  );
}

/**
 * Builds the status from the committed result, which applies even if this node has lost its record.
 */
function buildFinishedStatus(
  input: ReportInput,
  task: Task,
  record: TaskRecord | undefined,
  result: TaskResult,
): TaskStatus {
  const { outcome, exitCode, atMs } = result;
  const phase = outcome === "succeeded" ? "completed" : "failed";
  const code = exitCode === undefined ? {} : { exitCode };
  const failure = resultFailureOf(result);
  const { failure: _, ...history } = record ?? emptyTaskRecord;
  return {
    ...buildInactiveStatus(input, task, history, phase),
    ...failureFields(failure),
    ...code,
    sinceMs: atMs,
  };
}

function buildInactiveStatus(
  { now, monotonicMs }: ReportInput,
  task: Task,
  record: TaskRecord | undefined,
  phase: TaskPhase,
): TaskStatus {
  const delayMs = (record?.startAtMs ?? 0) - monotonicMs;
  const isWaiting = phase === "preparing" && delayMs > 0;
  return {
    taskId: task.id,
    phase,
    health: "none",
    ...(isWaiting ? { retryAtMs: Math.round(now + delayMs) } : {}),
    restarts: record?.history.restarts ?? 0,
    ...externalFailureFields(record),
    endpoints: [],
    hostPorts: [],
    ...(record?.exitCode === undefined ? {} : { exitCode: record.exitCode }),
    ...failureFields(record?.failure),
    sinceMs: now,
  };
}

function failureFields(failure: TaskFailure | undefined) {
  return failure === undefined ? { message: "" } : truncateTexts(failure, maxMessageLength);
}

/** Returns the counts of failures that the task may not have caused. */
function externalFailureFields(
  record: TaskRecord | undefined,
): Pick<TaskStatus, "interruptions" | "startFailures"> {
  const interruptions = record?.history.interruptions ?? 0;
  const startFailures = record?.startFailures ?? 0;
  return {
    ...(interruptions === 0 ? {} : { interruptions }),
    ...(startFailures === 0 ? {} : { startFailures }),
  };
}

/** Keeps the timestamp of an unchanged phase, and prevents `(restarts, phase)` from decreasing. */
function keepMonotonic(next: TaskStatus, previous: TaskStatus | undefined): TaskStatus {
  if (previous === undefined) return next;
  const { restarts, phase } = previous;
  const isSame = next.restarts === restarts && next.phase === phase;
  if (isSame) {
    if (phase === "running") return next;
    const { sinceMs, retryAtMs } = previous;
    return { ...next, sinceMs, ...(retryAtMs === undefined ? {} : { retryAtMs }) };
  }
  const isRegression =
    isFinal(previous) ||
    next.restarts < restarts ||
    (next.restarts === restarts && phaseOrder[next.phase] < phaseOrder[phase]);
  return isRegression ? { ...next, restarts, phase, sinceMs: previous.sinceMs } : next;
}

const maxListedPorts = 5;

/**
 * Returns why a container is not ready. If it listens on ports other than the expected ones, the
 * message lists them.
 */
function describeHealthFailure(
  health: ContainerHealth | undefined,
  { endpoints }: Container,
  network: TaskNetwork | undefined,
): TaskFailure | undefined {
  const failure = reportedFailure(health);
  if (failure?.details.ports === undefined) return failure;
  const open = network?.tcp ?? [];
  // If its sockets cannot be inspected, `open` holds only its declared ports.
  if (failure.details.ports.some((port) => open.includes(port))) return failure;
  const otherPorts = open
    .filter((port) => !endpoints.some(({ target }) => target === port))
    .slice(0, maxListedPorts);
  if (otherPorts.length === 0) return failure;
  const message = `${failure.message} It listens on port ${otherPorts.join(", ")}: if that is the right port, set it in the Compose file.`;
  return { ...failure, message, details: { ...failure.details, otherPorts } };
}
