import type { TaskId } from "../../lib/index.ts";
import { reportedFailure } from "../../model/reasons/failure.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { ClusterState, TaskStatus } from "../../model/state/index.ts";
import { type EventDraft, type EventObject, taskObject } from "./event.ts";

/**
 * What happened to this node's containers, from what it says of its tasks before and after.
 * Of containers that ran before the daemon began nothing is told but what changes.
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
        ? "The task has ended while its container had not started."
        : "The container has ended.";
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
  // A container that came and went between two looks is told of as well.
  const restarts = now.restarts - (was?.restarts ?? (isAdopted ? now.restarts : 0));
  if (restarts > 0 && was !== undefined) told.push(restarted(was, now));
  const isNewContainer = was?.phase !== "running" || restarts > 0;
  if (now.phase === "running" && isNewContainer && !isAdopted) {
    // One that was removed while no daemon ran has left nothing that tells why.
    const isInsteadOfNone = now.restarts === 0 && (placedAtMs ?? startedAtMs) < startedAtMs;
    const why = isInsteadOfNone ? " There was none of this task when the daemon started." : "";
    told.push(["Started", `Container ${now.containerId?.slice(0, 12) ?? ""} runs.${why}`]);
  }
  const wasHealth = isNewContainer ? "starting" : was.health;
  if (now.phase === "running" && now.health !== wasHealth) {
    // The first probe of a container from before says nothing new: it has passed them. Once it
    // has, the container counts as up since then.
    const isFromBefore = isAdopted || (!isNewContainer && was.sinceMs < startedAtMs);
    const isFirst = wasHealth === "starting" && isFromBefore;
    if (now.health === "healthy" && !isFirst) told.push(["Healthy", "The health check passes."]);
    if (now.health === "unhealthy") told.push(["Unhealthy", now.message, reportedFailure(now)]);
  }
  if (now.phase === "failed" && was?.phase !== "failed" && now.sinceMs >= startedAtMs) {
    told.push(["Failed", `${now.message || "It ended."}${codeText(now)}`, reportedFailure(now)]);
  }
  if (now.phase === "completed" && was?.phase !== "completed" && now.sinceMs >= startedAtMs) {
    told.push(["Completed", `It ended${codeText(now)}.`]);
  }
  return told;
}

function restarted(was: TaskStatus, now: TaskStatus): Told {
  // It may have come and gone between two looks; then it has left its exit code.
  const hasRun = was.phase === "running" || was.phase === "stopping" || now.exitCode !== undefined;
  const pauseMs = Math.max(0, (now.retryAtMs ?? 0) - now.sinceMs);
  const after = pauseMs === 0 ? "at once" : `in ${Math.round(pauseMs / 100) / 10} s`;
  // An engine's or a probe's words may end without a full stop.
  const why = (now.message || "The container ended.").replace(/(?<![.!?])$/, ".");
  return hasRun
    ? [
        "Restarted",
        `${why}${codeText(now)} Restart ${now.restarts}, ${after}.`,
        reportedFailure(now),
      ]
    : ["StartFailed", `${why} Attempt ${now.restarts + 1}, ${after}.`, reportedFailure(now)];
}

/** The exit code, unless the failure names it already. */
function codeText({ exitCode, details }: TaskStatus): string {
  if (exitCode === undefined || details?.exitCode === exitCode) return "";
  return ` (exit code ${exitCode})`;
}

type AboutTask = {
  readonly object: EventObject;
  readonly revision?: number;
  /** When it was decided that it runs here: wall clock, ms. */
  readonly placedAtMs?: number | undefined;
};

/** What a status is about; of a task that is not agreed any more its id is all there is. */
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
