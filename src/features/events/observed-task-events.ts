import type { TaskId } from "../../lib/index.ts";
import { reportedFailure } from "../../model/reasons/failure.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { ClusterState, TaskStatus } from "../../model/state/index.ts";
import { phaseOrder } from "../../model/state/task.ts";
import { type EventDraft, type EventObject, taskObject } from "./event.ts";

/**
 * Derives container events by comparing this node's task statuses. Containers that predate the
 * daemon produce events only when they change.
 */
export function taskStatusEvents(
  before: readonly TaskStatus[],
  after: readonly TaskStatus[],
  fieldsFor: (task: TaskId) => TaskEventFields & Pick<EventDraft, "node">,
  {
    startedAtMs,
    isShuttingDown = false,
  }: { readonly startedAtMs: number; readonly isShuttingDown?: boolean },
): readonly EventDraft[] {
  const known = new Map(before.map((status) => [status.taskId, status]));
  const drafts: EventDraft[] = [];
  for (const status of after) {
    const previous = known.get(status.taskId);
    known.delete(status.taskId);
    if (previous === status) continue;
    const { placedAtMs, ...fields } = fieldsFor(status.taskId);
    if (status.sinceMs >= startedAtMs && hasRunUnseen(previous, status))
      drafts.push({
        reason: "Started",
        ...fields,
        message: "The container started, and has exited.",
      });
    const found = diffStatus(previous, status, { startedAtMs, placedAtMs });
    for (const event of found) {
      const [reason, message, failure] = isShuttingDown ? asShutdownEvent(event) : event;
      drafts.push({ reason, ...fields, message, ...(failure && { failure }) });
    }
  }
  for (const { taskId, phase, startFailures } of known.values()) {
    if (phase === "completed" || phase === "failed") continue;
    const { placedAtMs: _, ...fields } = fieldsFor(taskId);
    const message =
      phase === "preparing" || startFailures
        ? "The task stopped before its container started."
        : "The container has stopped.";
    drafts.push({ reason: "Stopped", ...fields, message });
  }
  return drafts;
}

type StatusEvent = readonly [
  reason: EventDraft["reason"],
  message: string,
  failure?: TaskFailure | undefined,
];

/** A container that was stopped for a shutdown restarts only after the boot. */
function asShutdownEvent(event: StatusEvent): StatusEvent {
  const [reason, , failure] = event;
  const isSuspended = reason === "Restarted" && failure?.reason === "interrupted";
  return isSuspended
    ? ["Stopped", "The container has stopped for the shutdown of its host."]
    : event;
}

/** Whether a task has ended whose container started and exited between two checks. */
function hasRunUnseen(previous: TaskStatus | undefined, current: TaskStatus): boolean {
  const wasStarting = phaseOrder[previous?.phase ?? "preparing"] < phaseOrder.running;
  const isEnding = phaseOrder[current.phase] > phaseOrder.running;
  const hasNewExit = current.exitCode !== undefined && previous?.exitCode === undefined;
  return wasStarting && isEnding && hasNewExit && current.reason !== "command_not_found";
}

function diffStatus(
  previous: TaskStatus | undefined,
  current: TaskStatus,
  {
    startedAtMs,
    placedAtMs,
  }: { readonly startedAtMs: number } & Pick<TaskEventFields, "placedAtMs">,
): readonly StatusEvent[] {
  const events: StatusEvent[] = [];
  const isAdopted =
    previous === undefined && current.phase === "running" && current.sinceMs < startedAtMs;
  // The restart count also reveals a container that started and exited between two checks.
  const restarts = current.restarts - (previous?.restarts ?? (isAdopted ? current.restarts : 0));
  if (restarts > 0 && previous !== undefined) events.push(restartEvent(previous, current));
  // A container in a sandbox waits without restarting. Each cause is recorded once.
  const isWaiting = current.startFailures && current.containers?.[0]?.lifecycle;
  if (isWaiting && restarts === 0 && current.message !== previous?.message)
    events.push(["StartFailed", current.message, reportedFailure(current)]);
  const isNewContainer = previous?.phase !== "running" || restarts > 0;
  if (current.phase === "running" && isNewContainer && !isAdopted) {
    // A container that was removed while the daemon was down leaves no record of why.
    const wasMissing = current.restarts === 0 && (placedAtMs ?? startedAtMs) < startedAtMs;
    const why = wasMissing ? " The task had no container when the daemon started." : "";
    events.push([
      "Started",
      `Container ${current.containerId?.slice(0, 12) ?? ""} is running.${why}`,
    ]);
  }
  const previousHealth = isNewContainer ? "starting" : previous.health;
  if (current.phase === "running" && current.health !== previousHealth) {
    // An adopted container had already passed its health check, so its first result is no change.
    // After that, it counts as up since that check.
    const predatesDaemon = isAdopted || (!isNewContainer && previous.sinceMs < startedAtMs);
    const isFirst = previousHealth === "starting" && predatesDaemon;
    if (current.health === "healthy" && !isFirst)
      events.push(["Healthy", "The health check passed."]);
    if (current.health === "unhealthy")
      events.push(["Unhealthy", current.message, reportedFailure(current)]);
  }
  if (
    current.phase === "failed" &&
    previous?.phase !== "failed" &&
    current.sinceMs >= startedAtMs
  ) {
    events.push([
      "Failed",
      `${current.message || "The task failed."}${formatExitCode(current)}`,
      reportedFailure(current),
    ]);
  }
  if (
    current.phase === "completed" &&
    previous?.phase !== "completed" &&
    current.sinceMs >= startedAtMs
  ) {
    events.push(["Completed", `The task completed${formatExitCode(current)}.`]);
  }
  return events;
}

function restartEvent(previous: TaskStatus, current: TaskStatus): StatusEvent {
  // An exit code shows that it ran, even if only between two checks.
  const hasRun =
    previous.phase === "running" || previous.phase === "stopping" || current.exitCode !== undefined;
  const pauseMs = Math.max(0, (current.retryAtMs ?? 0) - current.sinceMs);
  const delay = pauseMs === 0 ? "at once" : `in ${Math.round(pauseMs / 100) / 10} s`;
  const after = current.reason === "awaiting_dependency" ? "after that" : delay;
  // Messages from the engine or a probe may lack a final period.
  const why = (current.message || "The container stopped.").replace(/(?<![.!?])$/, ".");
  return hasRun
    ? [
        "Restarted",
        `${why}${formatExitCode(current)} Restart ${current.restarts}, ${after}.`,
        reportedFailure(current),
      ]
    : [
        "StartFailed",
        `${why} Attempt ${current.restarts + 1}, ${after}.`,
        reportedFailure(current),
      ];
}

/** Formats the exit code, unless the failure already includes it. */
function formatExitCode({ exitCode, details }: TaskStatus): string {
  if (exitCode === undefined || details?.exitCode === exitCode) return "";
  return ` (exit code ${exitCode})`;
}

type TaskEventFields = {
  readonly object: EventObject;
  readonly revision?: number;
  /** Wall-clock time at which the task was scheduled. */
  readonly placedAtMs?: number | undefined;
};

/** Returns a task's event fields. For a task that has left the state, only the id is known. */
export function taskEventFields(state: ClusterState, id: TaskId): TaskEventFields {
  const task = state.tasks.get(id);
  return task === undefined
    ? { object: { kind: "task", name: id, id } }
    : {
        object: taskObject(state, task),
        revision: task.revision,
        placedAtMs: task.createdAtMs,
      };
}
