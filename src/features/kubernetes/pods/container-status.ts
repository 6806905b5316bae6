// Converts what a node reports about a container to its status in a Pod.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IContainerState } from "kubernetes-models/v1/ContainerState";
import type { IContainerStatus } from "kubernetes-models/v1/ContainerStatus";
import { reportedFailure } from "../../../model/reasons/failure.ts";
import type { FailureCode } from "../../../model/reasons/schemas.ts";
import { isPinned } from "../../../model/spec/index.ts";
import {
  type ContainerExit,
  type ContainerLifecycle,
  type ContainerStatus,
  isFinal,
  isServing,
  type Task,
  type TaskStatus,
} from "../../../model/state/task.ts";
import { formatTime } from "../time.ts";

const waitReasons = {
  initializing: "PodInitializing",
  creating: "ContainerCreating",
  backing_off: "CrashLoopBackOff",
  start_failed: "CreateContainerError",
};

const startFailureReasons: Partial<Record<FailureCode, string>> = {
  image_unavailable: "ErrImagePull",
  command_not_found: "RunContainerError",
  config_unavailable: "CreateContainerConfigError",
  runs_as_root: "CreateContainerConfigError",
  hook_failed: "PostStartHookError",
};

const exitReasons: Partial<Record<FailureCode, string>> = {
  oom_killed: "OOMKilled",
  command_not_found: "StartError",
};

type ContainerFacts = {
  readonly task: Task;
  readonly status: TaskStatus | undefined;
  readonly isReachable: boolean;
  /** Whether the pod has init containers. */
  readonly hasInit: boolean;
  /** The container's name and image in the task. */
  readonly name: string;
  readonly image: string;
};

export function containerStatus(
  { name, image = "" }: IContainer,
  facts: ContainerFacts,
): IContainerStatus {
  const { status } = facts;
  const reported = status?.containers?.find((each) => each.name === facts.name);
  const lifecycle = reported?.lifecycle ?? inferLifecycle(facts, reported);
  const { exit, lastExit } = lifecycle;
  const id = (reported ?? status)?.containerId ?? (exit ?? lastExit)?.containerId;
  return {
    name,
    state: stateOf(lifecycle, facts),
    lastState: lastExit ? toTerminated(lastExit) : {},
    ready: lifecycle.isReady && facts.isReachable,
    restartCount: lifecycle.restarts,
    image,
    imageID: isPinned(facts.image) ? facts.image : "",
    ...(id && { containerID: `docker://${id}` }),
    started: lifecycle.isStarted,
  };
}

/** For a Compose task, whose containers share one life cycle, or a task that is not reported. */
function inferLifecycle(
  { task, status }: ContainerFacts,
  reported?: ContainerStatus,
): ContainerLifecycle {
  const { result, createdAtMs } = task;
  const idle = {
    restarts: reported && reported.role !== "main" ? 0 : (status?.restarts ?? 0),
    isStarted: false,
    isReady: false,
  };
  const hasSucceeded = reported?.state === "succeeded";
  if (hasSucceeded || result || (status && isFinal(status))) {
    const isFailed = !hasSucceeded && (result?.outcome ?? status?.phase) === "failed";
    const exit = {
      containerId: "",
      exitCode: (reported ?? result ?? status)?.exitCode ?? (isFailed ? 1 : 0),
      reason: (isFailed && status?.reason) || "exited",
      startedAtMs: createdAtMs,
      finishedAtMs: result?.atMs ?? status?.sinceMs ?? createdAtMs,
    } as const;
    return { ...idle, isReady: hasSucceeded && reported.role === "init", exit };
  }
  if (status === undefined) return idle;
  if (["running", "stopping"].includes(reported?.state ?? status.phase))
    return { ...idle, isStarted: true, isReady: isServing(status), startedAtMs: status.sinceMs };
  const failure = reportedFailure(status);
  if (failure === undefined) return idle;
  return { ...idle, failure, waitReason: status.startFailures ? "start_failed" : "backing_off" };
}

function stateOf(
  { exit, startedAtMs, waitReason = "creating", failure }: ContainerLifecycle,
  { hasInit }: ContainerFacts,
): IContainerState {
  if (exit !== undefined) return toTerminated(exit);
  if (startedAtMs !== undefined) return { running: { startedAt: formatTime(startedAtMs) } };
  const cause = hasInit && waitReason === "creating" ? "initializing" : waitReason;
  const reason = (failure && startFailureReasons[failure.reason]) ?? waitReasons[cause];
  return { waiting: { reason, ...(failure && { message: failure.message }) } };
}

function toTerminated(exit: ContainerExit) {
  const { exitCode, reason, message, startedAtMs, finishedAtMs, containerId } = exit;
  const terminated = {
    exitCode,
    reason: exitReasons[reason] ?? (exitCode === 0 ? "Completed" : "Error"),
    ...(message && { message }),
    startedAt: formatTime(startedAtMs),
    finishedAt: formatTime(finishedAtMs),
    ...(containerId && { containerID: `docker://${containerId}` }),
  };
  return { terminated };
}
