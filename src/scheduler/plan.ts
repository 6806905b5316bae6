// One scheduling pass: computes the task changes that move all services toward their desired state.

import type { NodeId, ServiceKey, TaskId } from "../lib/index.ts";
import { storageStopReason } from "../model/reasons/legacy/state.ts";
import { isJobMode } from "../model/spec/index.ts";
import {
  activeRolloutSpec,
  type ClusterState,
  compareText,
  locationProblem,
  type Observations,
  type Service,
  storageOfTask,
  tasksWithVolumes,
} from "../model/state/index.ts";
import { Draft, type UpdateTasks } from "./draft.ts";
import type { Explanations } from "./explain/explain.ts";
import { defaultSchedulerSettings, Facts, priorityOf, type SchedulerSettings } from "./facts.ts";
import { stopFailedTasks } from "./failures.ts";
import { forgetEnded } from "./forget.ts";
import { planJob } from "./jobs/job.ts";
import { probeOf } from "./placement/storage-search.ts";
import { globalPositions, occupiedSlots, type Position } from "./positions.ts";
import { lockedReason } from "./reasons.ts";
import { stopExcessReplicas, stopMisplacedGlobals, vacantSlots } from "./replicas.ts";
import { planBlueGreen } from "./rollout/blue-green.ts";
import { judgeCanary } from "./rollout/canary.ts";
import { judgeRollout, settlePositions } from "./rollout/rollout.ts";

export type PlanInput = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** Wall clock, ms. */
  readonly now: number;
  /** Generates a task id. Ids are the only part of a plan that may differ between leaders. */
  readonly newTaskId: () => TaskId;
  readonly settings?: SchedulerSettings;
  /** The wall-clock time at which this node became leader. Defaults to the infinite past. */
  readonly leaderSinceMs?: number;
  /** How long this leader has seen each node as suspect, failed, or with an unresponsive engine. */
  readonly silentForMs?: ReadonlyMap<NodeId, number>;
  /** How long this leader has seen each task as stopped, by its monotonic clock. */
  readonly stoppedForMs?: ReadonlyMap<TaskId, number>;
  /** Plans only these services, for callers that just want their pending reasons. */
  readonly only?: ReadonlySet<ServiceKey>;
};

export type Plan = {
  /** The command to submit. Undefined if nothing can or needs to change now. */
  readonly command: UpdateTasks | undefined;
  readonly explanations: Explanations;
  /** The wall-clock time at which each update that waits for its `delay` continues. */
  readonly delayedUntilMs?: ReadonlyMap<ServiceKey, number>;
  /** The wall-clock time at which to plan again even without a change. */
  readonly nextWakeMs?: number;
};

/**
 * Decides which tasks should run where. Pure and stateless: progress is visible in the tasks, so a
 * new leader continues by planning again. One plan need not converge, since it runs after every
 * change.
 */
export function plan(input: PlanInput): Plan {
  const settings = input.settings ?? defaultSchedulerSettings;
  const leaderSinceMs = input.leaderSinceMs ?? Number.NEGATIVE_INFINITY;
  const facts = new Facts({ ...input, settings, leaderSinceMs });
  const draft = new Draft(facts, input.newTaskId);
  stopLockedOut(draft);
  stopMisplaced(draft);
  // Plan higher priorities first, so that no task is placed only to be preempted.
  const services = [...input.state.services].sort(
    ([a, left], [b, right]) => priorityOf(right) - priorityOf(left) || compareText(a, b),
  );
  for (const [key, service] of services) {
    if (draft.isFull) break;
    if (input.only?.has(key) ?? true) planService(draft, key, service);
  }
  if (input.only !== undefined) return draft.outcome();
  for (const key of draft.serviceKeys()) {
    const service = input.state.services.get(key);
    if (service === undefined) stopOrphans(draft, key);
    forgetEnded(draft, key, service);
  }
  return draft.outcome();
}

function planService(draft: Draft, key: ServiceKey, service: Service): void {
  const { mode } = service.spec;
  if (isJobMode(mode)) {
    planJob(draft, key, service, mode);
    return;
  }
  stopRuns(draft, key);
  if (service.spec.isStopped === true) {
    for (const task of draft.runningOf(key)) draft.stop(task, "The service was stopped.");
    return;
  }
  stopFailedTasks(draft, key);
  if (judgeRollout(draft, key, service)) return;
  judgeCanary(draft, key, service);
  const settle = (wanted: Service) =>
    settlePositions(draft, wanted, positionsOf(draft, key, wanted));
  const { strategy } = activeRolloutSpec(service);
  if (strategy?.kind !== "blue-green") settle(service);
  else planBlueGreen(draft, key, { service, keepMs: strategy.keepMs }, settle);
}

function positionsOf(draft: Draft, key: ServiceKey, service: Service): readonly Position[] {
  if (service.spec.mode.kind === "global") {
    const positions = globalPositions(draft, key, service);
    stopMisplacedGlobals(draft, key, positions);
    return positions;
  }
  stopExcessReplicas(draft, key, service);
  const occupied = occupiedSlots(draft, key, service);
  return [...occupied, ...vacantSlots(draft, key, service, occupied)];
}

/** Stops tasks whose volumes are locked. Job tasks are left to finish instead. */
function stopLockedOut(draft: Draft): void {
  const { state } = draft.facts;
  for (const lock of state.volumeLocks ?? []) {
    for (const task of tasksWithVolumes(state, lock)) {
      if (draft.isFull) return;
      if (task.desired === "running" && task.run === undefined)
        draft.stop(task, lockedReason(lock.purpose));
    }
  }
}

/**
 * Stops tasks that cannot start because their data is lost or elsewhere, so that they are placed
 * again.
 */
function stopMisplaced(draft: Draft): void {
  const { facts } = draft;
  if (!facts.state.storage?.size) return;
  for (const key of draft.serviceKeys()) {
    for (const task of draft.activeOf(key)) {
      const node = facts.nodes.get(task.nodeId);
      if (draft.isFull || node === undefined || !facts.status(task)?.startFailures) continue;
      const isMisplaced = storageOfTask(facts.state, task).some((mount) =>
        locationProblem(facts.state, mount, task.nodeId, probeOf(node, mount.name)?.shareId),
      );
      if (isMisplaced) draft.stop(task, storageStopReason);
    }
  }
}

/** Stops the leftover tasks of a job that became a long-running service. */
function stopRuns(draft: Draft, key: ServiceKey): void {
  for (const task of draft.runningOf(key)) {
    if (task.run !== undefined) draft.stop(task, "The service is no job any more.");
  }
}

/** Stops the tasks of a missing service. This is a safeguard: removal already stops them. */
function stopOrphans(draft: Draft, key: ServiceKey): void {
  for (const task of draft.runningOf(key)) draft.stop(task, "The service was removed.");
}
