import type { TaskFailure } from "../model/reasons/schemas.ts";
import type { TaskContainer, TaskTemplate } from "../model/spec/index.ts";
import type { Task } from "../model/state/index.ts";
import type { ContainerHealth } from "./health/health.ts";
import {
  type ContainerTermination,
  decideRestart,
  emptyRestartHistory,
  type RestartHistory,
} from "./restart-policy.ts";
import { type Container, containerLabels } from "./runtime/index.ts";
import type { ContainerRecord } from "./sandbox/container-record.ts";

/**
 * The agent's in-memory state for a task between passes. After a daemon restart, the restart count
 * is recovered from container labels.
 */
export type TaskRecord = {
  readonly history: RestartHistory;
  /** The main container last seen running. Used to detect its removal. */
  readonly runningId?: string;
  readonly runningSinceMs?: number;
  /** The earliest monotonic time of the next start. */
  readonly startAtMs: number;
  /** The most recent failure. */
  readonly failure?: TaskFailure;
  /** The number of consecutive failed starts. */
  readonly startFailures?: number;
  /** The last container was stopped without ever having been healthy. */
  readonly hasMissedStartDeadline?: true;
  readonly exitCode?: number;
  readonly final?: "completed" | "failed";
  /**
   * Containers that were seen stopped, including those that have since started without this agent.
   */
  readonly ended?: ReadonlySet<string>;
  /** Monotonic time at which this node learned that the task should stop. */
  readonly stoppingSinceMs?: number;
  /** For a sandboxed pod: the records of its containers and its sandbox, by name. */
  readonly containers?: ReadonlyMap<string, ContainerRecord>;
};

export const emptyTaskRecord: TaskRecord = { history: emptyRestartHistory, startAtMs: 0 };

/** Creates the record of a new task, or of one whose containers predate this daemon. */
export function recoverTaskRecord(containers: readonly Container[], backoffSteps = 0): TaskRecord {
  const restarts = Math.max(0, ...containers.map(restartsOf));
  return { ...emptyTaskRecord, history: { ...emptyRestartHistory, restarts, backoffSteps } };
}

/** The number of restarts that a container was started with. */
export function restartsOf({ labels }: Pick<Container, "labels">): number {
  const restarts = Number(labels[containerLabels.restarts] ?? 0);
  return Number.isSafeInteger(restarts) && restarts >= 0 ? restarts : 0;
}

/** Returns the container's name in its pod, or an empty string for a single-container task. */
export function containerNameOf({ labels }: Pick<Container, "labels">): string {
  return labels[containerLabels.container] ?? "";
}

/**
 * Whether a permanently failed task is kept rather than replaced. Its other containers are stopped
 * only once the failure is committed. Otherwise a restarted daemon could mistake their clean exit
 * for the task's success.
 */
export function isKeptAfterFailure(
  task: Pick<Task, "run">,
  template: Pick<TaskTemplate, "restart">,
): boolean {
  return task.run !== undefined || template.restart.condition === "none";
}

/** Records that the main container is running. */
export function recordRunning(
  record: TaskRecord,
  { id, startedAtMs }: { readonly id: string; readonly startedAtMs: number },
): TaskRecord {
  if (record.runningId === id) return record;
  const { startFailures = 0, failure, ...rest } = record;
  const kept = startFailures === 0 && failure && { failure };
  return { ...rest, ...kept, runningId: id, runningSinceMs: startedAtMs };
}

/** Records a termination and applies the template's restart policy. */
export function recordTermination(
  record: TaskRecord,
  template: TaskTemplate,
  termination: ContainerTermination,
  monotonicMs: number,
): TaskRecord {
  const exitCode = termination.exitCode === undefined ? {} : { exitCode: termination.exitCode };
  const decision = decideRestart(template.restart, record.history, termination);
  const startFailures = termination.cause === "start_failed" ? (record.startFailures ?? 0) + 1 : 0;
  const next = {
    ...withoutContainer(record),
    ...exitCode,
    history: decision.history,
    failure: withRepetition(record, termination),
    ...(termination.cause === "unhealthy" &&
      termination.uptimeMs === 0 && { hasMissedStartDeadline: true as const }),
    startFailures,
  };
  if (decision.kind === "restart") return { ...next, startAtMs: monotonicMs + decision.delayMs };
  const { failure: _, ...succeeded } = next;
  return { ...(decision.kind === "completed" ? succeeded : next), final: decision.kind };
}

/** Adds the run's duration to the failure, from the second consecutive successful exit on. */
function withRepetition(
  before: TaskRecord,
  { exitCode, failure, uptimeMs }: ContainerTermination,
): TaskFailure {
  if (exitCode !== 0 || before.exitCode !== 0) return failure;
  return { ...failure, details: { ...failure.details, repeatedRunMs: Math.round(uptimeMs) } };
}

/** Whether an unhealthy container is left to finish starting. A retry of a failed start is not. */
export function hasStartGrace(record: TaskRecord | undefined, health: ContainerHealth): boolean {
  return health.isInStartGrace === true && record?.hasMissedStartDeadline !== true;
}

/**
 * Records that the container was stopped by fencing. A later start counts as a restart, because a
 * status never goes backwards.
 */
export function recordFencedOff(record: TaskRecord): TaskRecord {
  if (record.runningId === undefined) return record;
  const message =
    "Stopped here: this node lost contact with the quorum, so another node may run the task.";
  return recordInterrupted(record, { failure: { reason: "fenced", message, details: {} } });
}

/**
 * Records a termination that the task did not cause. It restarts immediately, without counting as
 * an attempt.
 */
export function recordInterrupted(
  record: TaskRecord,
  { failure }: Pick<ContainerTermination, "failure">,
): TaskRecord {
  const { restarts, interruptions } = record.history;
  return {
    ...withoutContainer(record),
    history: { ...record.history, restarts: restarts + 1, interruptions: interruptions + 1 },
    failure,
    startAtMs: 0,
  };
}

function withoutContainer(record: TaskRecord): TaskRecord {
  const {
    runningId: _id,
    runningSinceMs: _since,
    exitCode: _code,
    hasMissedStartDeadline: _missed,
    ...rest
  } = record;
  return rest;
}

const exitPhrases = {
  oom_killed: "was killed because it used more memory than its limit",
  killed: "was killed from outside",
  exited: "exited",
};

/** Describes the termination of an exited container. */
export function describeExit(
  record: TaskRecord,
  { name, role }: Pick<TaskContainer, "name" | "role">,
  state: Extract<Container["state"], { readonly kind: "exited" }> & { readonly lastOutput: string },
): ContainerTermination {
  const { exitCode, isOomKilled, isInterrupted, error, finishedAtMs, lastOutput } = state;
  const startedAtMs = record.runningSinceMs ?? finishedAtMs;
  const uptimeMs = Math.max(0, finishedAtMs - startedAtMs);
  const details = { ...(name && { container: name }), exitCode };
  if (isInterrupted === true) {
    const message = `${formatContainerSubject(name)} ended with the container engine or the machine (exit code ${exitCode}).`;
    return {
      cause: "interrupted",
      exitCode,
      failure: { reason: "interrupted", message, details },
      uptimeMs,
    };
  }
  // 137 and 143 mean SIGKILL and SIGTERM, which a process does not normally send to itself.
  const isKilled =
    (exitCode === 137 || exitCode === 143 || state.wasSignalled === true) && !isOomKilled;
  const reason = isOomKilled ? "oom_killed" : isKilled ? "killed" : "exited";
  const detail = error === "" ? "" : `: ${error}`;
  // The output does not explain an external kill.
  const output = isKilled ? "" : lastOutput;
  const outputSuffix = output && ` It printed last: "${output}".`;
  const message = `${formatContainerSubject(name)} ${exitPhrases[reason]} (exit code ${exitCode})${detail}.${outputSuffix}`;
  return {
    cause: isKilled ? "killed" : "exited",
    // A sidecar's exit code 0 does not mean that the task succeeded.
    ...(role === "main" || exitCode !== 0 ? { exitCode } : {}),
    failure: { reason, message, details, ...(output && { output }) },
    uptimeMs,
  };
}

/** Describes the termination of a running container that was removed. */
export function describeRemoval(
  record: TaskRecord,
  name: string,
  now: number,
): ContainerTermination {
  return {
    cause: "killed",
    failure: {
      reason: "killed",
      message: `${formatContainerSubject(name)} was removed from outside.`,
      details: { ...(name && { container: name }) },
    },
    uptimeMs: Math.max(0, now - (record.runningSinceMs ?? now)),
  };
}

/** Describes the termination of a container that is replaced because it has no network. */
export function describeMissingNetwork(name: string): ContainerTermination {
  const summary = "the engine ran it without its network";
  const message = `${formatContainerSubject(name)} was stopped: ${summary}.`;
  const details = { summary, ...(name && { container: name }) };
  return {
    cause: "start_failed",
    failure: { reason: "start_failed", message, details },
    uptimeMs: 0,
  };
}

/** Describes the termination of a container that is stopped because a probe or a hook failed. */
export function describeUnhealthyStop(name: string, health: ContainerHealth): ContainerTermination {
  const { reason, message, details, output } = health;
  const isHook = reason === "hook_failed";
  const failure: TaskFailure = {
    reason: isHook ? reason : "unhealthy",
    message: `${formatContainerSubject(name)} ${isHook ? "was stopped" : "is unhealthy"}: ${message}`,
    details: { summary: message, ...details, ...(name && { container: name }) },
    ...(output && { output }),
  };
  return { cause: "unhealthy", failure, uptimeMs: health.wasHealthyForMs };
}

/** Formats a container as the subject of a sentence. */
export function formatContainerSubject(name: string): string {
  return name === "" ? "The container" : `The container ${name}`;
}

/**
 * Returns the owner key of a container's anonymous volumes, by which the next task in the slot
 * finds them. Jobs have none, so their anonymous volumes are deleted with them.
 */
export function volumeOwnerOf(task: Task, name: string): string | undefined {
  if (task.run !== undefined) return undefined;
  const slotName = `${task.service}.${task.slot}`;
  return name === "" ? slotName : `${slotName}/${name}`;
}

export function isRunning({ state }: Container): boolean {
  return state.kind === "running";
}
