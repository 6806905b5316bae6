import { withEntry, withoutKey } from "../../../lib/persistent-map.ts";
import {
  type ApplyResult,
  accepted,
  type CommandOf,
  markStopped,
  rejected,
} from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { recordCompletedSlots } from "../finished-work.ts";
import { runsAtMostOnce } from "../migrations.ts";
import { podIdentity } from "../objects/pod-identity.ts";
import { checkEviction } from "../scheduling/budgets.ts";
import { checkLastReplica } from "../scheduling/last-replica.ts";
import { recordStop } from "../stored-reasons.ts";
import type { Task } from "../task.ts";
import { withAttemptCounted } from "./apply-jobs.ts";
import { collectGarbage, markDeleted } from "./delete-objects.ts";

/**
 * Deletes or evicts one task. A budget counts only those of the `ready` tasks that no earlier entry
 * has stopped, so concurrent evictions cannot both spend the same allowance.
 */
export function stopTask(state: ClusterState, command: CommandOf<"stop_task">): ApplyResult {
  const task = state.tasks.get(command.taskId);
  if (task?.service !== command.service) {
    const message = `Task ${command.taskId} of ${command.service} not found. See: skein ps`;
    return rejected(state, "not_found", message);
  }
  const run = state.services.get(task.service)?.runs?.find(({ number }) => number === task.run);
  if (task.result && task.desired === "running" && run?.state === "active" && !run.attempts) {
    const message = `Run ${run.number} of ${task.service} still needs the result of task ${task.id}. Wait until the run has ended.`;
    return rejected(state, "conflict", message);
  }
  const ready = new Set(command.ready);
  const isReady = ({ id }: Task) => ready.has(id);
  const refusal =
    command.ready &&
    (checkEviction(state, task, isReady) ?? checkLastReplica(state, task, isReady));
  if (refusal) return rejected(state, "conflict", refusal, { reason: "disruption_budget" });
  const next = task.desired === "running" ? requestStop(state, task, command) : state;
  const stopped = next.tasks.get(task.id);
  if (stopped?.desired !== "stopped") return accepted(next);
  if (command.isForced && podIdentity(state, task))
    return accepted({ ...next, tasks: withoutKey(next.tasks, task.id) });
  const { graceMs: stopGraceMs } = command;
  if (stopGraceMs === undefined || task.desired === "stopped") return accepted(next);
  return accepted({ ...next, tasks: withEntry(next.tasks, task.id, { ...stopped, stopGraceMs }) });
}

function requestStop(
  state: ClusterState,
  task: Task,
  { ready, nowMs }: CommandOf<"stop_task">,
): ClusterState {
  const service = state.services.get(task.service);
  if (service === undefined) return state;
  const { owner, namespace, template } = service.spec;
  if (owner && template.sandbox?.naming.kind === "fixed")
    return collectGarbage(markDeleted(state, { ...owner, namespace }, nowMs));
  const leavesVolumes = state.storage?.has(task.service) === true;
  const stop = recordStop({ code: ready ? "evicted" : "deleted" }, { leavesVolumes });
  const countsAttempts =
    service.spec.batch !== undefined || runsAtMostOnce(service.spec, { state });
  const counted =
    countsAttempts && !task.result ? withAttemptCounted(service, task, "failed") : service;
  // The new version rejects a plan in flight, which counts on this task.
  const services = withEntry(state.services, task.service, { ...counted, version: state.index });
  return {
    ...state,
    services: ready ? recordCompletedSlots({ services }, [task]) : services,
    tasks: withEntry(state.tasks, task.id, markStopped(task, state.index, stop)),
  };
}
