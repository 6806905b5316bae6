import type { TaskId } from "../../lib/index.ts";
import { reportedFailure } from "../../model/reasons/failure.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { ClusterState, TaskStatus } from "../../model/state/index.ts";
import { type EventDraft, type EventObject, taskObject } from "./event.ts";

/**
 * Derives container events by comparing this node's task statuses. Containers that predate the
 * daemon produce events only when they change.
 */
export function taskStatusEvents(
  before: readonly TaskStatus[],
  after: readonly TaskStatus[],
  about: (task: TaskId) => AboutTask & Pick<EventDraft, "node">,
  { startedAtMs }: { readonly startedAtMs: number },
): readonly EventDraft[] {
  const known = new Map(before.map((status) => [status.taskId, status]));
  const drafts: EventDraft[] = [];
  for (const status of after) {
    const was = known.get(status.taskId);
    known.delete(status.taskId);
    if (was === status) continue;
    const { placedAtMs, ...where } = about(status.taskId);
    const found = changesOf(was, status, { startedAtMs, placedAtMs });
    for (const [reason, message, failure] of found) {
      drafts.push({ reason, ...where, message, ...(failure && { failure }) });
    }
  }
  for (const { taskId, phase, startFailures } of known.values()) {
    if (phase === "completed" || phase === "failed") continue;
    const { placedAtMs: _, ...where } = about(taskId);
    const message =
      phase === "preparing" || startFailures
        ? "The task stopped before its container started."
        : "The container has stopped.";
    drafts.push({ reason: "Stopped", ...where, message });
  }
  return drafts;
}

type Told = readonly [
  reason: EventDraft["reason"],
  message: string,
  failure?: TaskFailure | undefined,
];

function changesOf(
  was: TaskStatus | undefined,
  now: TaskStatus,
  { startedAtMs, placedAtMs }: { readonly startedAtMs: number } & Pick<AboutTask, "placedAtMs">,
): readonly Told[] {
  const told: Told[] = [];
  const isAdopted = was === undefined && now.phase === "running" && now.sinceMs < startedAtMs;
  // The restart count also reveals a container that started and exited between two checks.
  const restarts = now.restarts - (was?.restarts ?? (isAdopted ? now.restarts : 0));
  if (restarts > 0 && was !== undefined) told.push(restarted(was, now));
  const isNewContainer = was?.phase !== "running" || restarts > 0;
  if (now.phase === "running" && isNewContainer && !isAdopted) {
    // A container that was removed while the daemon was down leaves no record of why.
    const isInsteadOfNone = now.restarts === 0 && (placedAtMs ?? startedAtMs) < startedAtMs;
    const why = isInsteadOfNone ? " The task had no container when the daemon started." : "";
    told.push(["Started", `Container ${now.containerId?.slice(0, 12) ?? ""} is running.${why}`]);
  }
  const wasHealth = isNewContainer ? "starting" : was.health;
  if (now.phase === "running" && now.health !== wasHealth) {
    // An adopted container had already passed its health check, so its first result is no change.
    // After that, it counts as up since that check.
    const isFromBefore = isAdopted || (!isNewContainer && was.sinceMs < startedAtMs);
    const isFirst = wasHealth === "starting" && isFromBefore;
    if (now.health === "healthy" && !isFirst) told.push(["Healthy", "The health check passed."]);
    if (now.health === "unhealthy") told.push(["Unhealthy", now.message, reportedFailure(now)]);
  }
  if (now.phase === "failed" && was?.phase !== "failed" && now.sinceMs >= startedAtMs) {
    told.push([
      "Failed",
      `${now.message || "The task failed."}${codeText(now)}`,
      reportedFailure(now),
    ]);
  }
  if (now.phase === "completed" && was?.phase !== "completed" && now.sinceMs >= startedAtMs) {
    told.push(["Completed", `The task completed${codeText(now)}.`]);
  }
  return told;
}

function restarted(was: TaskStatus, now: TaskStatus): Told {
  // An exit code shows that it ran, even if only between two checks.
  const hasRun = was.phase === "running" || was.phase === "stopping" || now.exitCode !== undefined;
  const pauseMs = Math.max(0, (now.retryAtMs ?? 0) - now.sinceMs);
  const after = pauseMs === 0 ? "at once" : `in ${Math.round(pauseMs / 100) / 10} s`;
  // Messages from the engine or a probe may lack a final period.
  const why = (now.message || "The container stopped.").replace(/(?<![.!?])$/, ".");
  return hasRun
    ? [
        "Restarted",
        `${why}${codeText(now)} Restart ${now.restarts}, ${after}.`,
        reportedFailure(now),
      ]
    : ["StartFailed", `${why} Attempt ${now.restarts + 1}, ${after}.`, reportedFailure(now)];
}

/** Formats the exit code, unless the failure already includes it. */
function codeText({ exitCode, details }: TaskStatus): string {
  if (exitCode === undefined || details?.exitCode === exitCode) return "";
  return ` (exit code ${exitCode})`;
}

type AboutTask = {
  readonly object: EventObject;
  readonly revision?: number;
  /** Wall-clock time at which the task was scheduled. */
  readonly placedAtMs?: number | undefined;
};

/** Returns a task's event fields. For a task that has left the state, only the id is known. */
export function aboutTask(state: ClusterState, id: TaskId): AboutTask {
  const task = state.tasks.get(id);
  return task === undefined
    ? { object: { kind: "task", name: id, id } }
    : {
        object: taskObject(state, task),
        revision: task.revision,
        placedAtMs: task.createdAtMs,
      };
}
