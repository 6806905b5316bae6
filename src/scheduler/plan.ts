// One scheduling pass: computes the task changes that move all services toward their desired state.

import type { NodeId, ServiceKey, TaskId } from "../lib/index.ts";
import { finishSteps, type Steps } from "../lib/steps.ts";
import { isJobMode } from "../model/spec/index.ts";
import { findClaimProblem } from "../model/state/claims/claim-problems.ts";
import {
  activeRolloutSpec,
  type ClusterState,
  compareText,
  locationProblem,
  type Observations,
  type Service,
  storageOfTask,
  tasksByService,
  tasksOf,
  tasksWithVolumes,
} from "../model/state/index.ts";
import { isPrimaryLost } from "../model/state/replication/failover-rules.ts";
import { groupsOf, groupsOfTask } from "../model/state/replication/groups.ts";
import { findAwaitedMemberOfAny } from "../model/state/volumes/store-turns.ts";
import { isStopDeferred } from "./dependencies.ts";
import type { Explanations } from "./explain/pending.ts";
import { stopFailedTasks } from "./failures.ts";
import { planJob } from "./jobs/job.ts";
import { probeOf } from "./placement/storage-search.ts";
import { PlanDraft, type UpdateTasks } from "./plan-draft.ts";
import { pruneStoppedTasks } from "./prune-tasks.ts";
import { prepareSlots } from "./replicas.ts";
import { planBlueGreen } from "./rollout/blue-green.ts";
import { evaluateCanary } from "./rollout/canary.ts";
import { planPods } from "./rollout/pod-rollout.ts";
import { evaluateMember } from "./rollout/release.ts";
import { evaluateRollout, reconcileSlots } from "./rollout/rollout.ts";
import {
  defaultSchedulerSettings,
  priorityOf,
  type SchedulerSettings,
  SchedulerView,
  type SchedulerViewInput,
} from "./scheduler-view.ts";
import { wasStoppedForRoom } from "./stop-reasons.ts";
import { memberFactsOf } from "./store-turns.ts";

export type PlanInput = Pick<SchedulerViewInput, "assumesAcks"> & {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** Wall clock, ms. */
  readonly now: number;
  /** Generates a task id. Ids are the only part of a plan that may differ between leaders. */
  readonly newTaskId: () => TaskId;
  readonly settings?: SchedulerSettings;
  /** The wall-clock time at which this node became leader. Defaults to the infinite past. */
  readonly leaderSinceMs?: number;
  /** Set while the clock is in doubt: the time since which this leader has measured it steadily. */
  readonly steadySinceMs?: number;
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
 * change. The leader gets the same result for less work from an `IncrementalPlanner`.
 */
export function plan(input: PlanInput): Plan {
  return finishSteps(planInSteps(input));
}

/** Like {@link plan}, with a pause after each service. */
export function* planInSteps(input: PlanInput): Steps<Plan> {
  const settings = input.settings ?? defaultSchedulerSettings;
  const leaderSinceMs = input.leaderSinceMs ?? Number.NEGATIVE_INFINITY;
  const view = new SchedulerView({ ...input, settings, leaderSinceMs });
  const draft = new PlanDraft(view, input.newTaskId);
  stopTasksWithLockedVolumes(draft);
  const { state } = input;
  const keys = input.only ?? new Set([...state.services.keys(), ...tasksByService(state).keys()]);
  for (const key of [...keys].sort(planningOrder(state))) {
    if (draft.isFull) break;
    const service = state.services.get(key);
    const isUpdating = service !== undefined && draft.mayHaveOutdatedTasks(key, service);
    const visitedTasks = isUpdating ? tasksOf(state, key).length : 0;
    draft.limitChanges(maxChangesInStep(state.nodes.size + visitedTasks));
    planService(draft, key);
    yield;
  }
  return draft.outcome();
}

const maxVisitsPerStep = 75_000;
const minChangesPerStep = 50;

/**
 * A pass cannot pause within a service, where each change visits all nodes, and during an update the
 * service's tasks. It ends after this many changes, and the next pass continues.
 */
export function maxChangesInStep(visitsPerChange: number): number {
  return Math.max(minChangesPerStep, maxVisitsPerStep / visitsPerChange);
}

/**
 * Higher priorities come first, so that no task is placed only to be preempted. Removed services
 * come last. Within a priority, a service that has made room for its update takes it before a
 * pending task of another service can.
 */
export function planningOrder(state: ClusterState): (a: ServiceKey, b: ServiceKey) => number {
  const rank = (key: ServiceKey) => {
    const service = state.services.get(key);
    return service === undefined ? Number.MIN_SAFE_INTEGER : priorityOf(service, state);
  };
  const known = new Map<ServiceKey, number>();
  const madeRoom = (key: ServiceKey) =>
    known.getOrInsertComputed(key, () => Number(tasksOf(state, key).some(wasStoppedForRoom)));
  return (a, b) => rank(b) - rank(a) || madeRoom(b) - madeRoom(a) || compareText(a, b);
}

/** Plans one service, or the remaining tasks of a removed one. */
export function planService(draft: PlanDraft, key: ServiceKey): void {
  const service = draft.view.service(key);
  stopMisplaced(draft, key);
  if (service === undefined) stopOrphans(draft, key);
  else reconcileService(draft, key, service);
  pruneStoppedTasks(draft, key, service);
}

function reconcileService(draft: PlanDraft, key: ServiceKey, service: Service): void {
  const { mode } = service.spec;
  if (evaluateMember(draft, key, service)) return;
  if (isJobMode(mode)) {
    planJob(draft, key, service, mode);
    return;
  }
  stopRuns(draft, key);
  if (service.spec.isStopped === true) {
    if (isStopDeferred(draft, service)) return;
    for (const task of draft.runningTasks(key)) draft.stop(task, { code: "service_stopped" });
    return;
  }
  stopFailedTasks(draft, key);
  if (draft.isFullOfFailures) return;
  if (service.spec.update.pods !== undefined) {
    planPods(draft, key, service);
    return;
  }
  if (evaluateRollout(draft, key, service)) return;
  evaluateCanary(draft, key, service);
  const reconcile = (target: Service) =>
    reconcileSlots(draft, target, prepareSlots(draft, key, target));
  const { strategy } = activeRolloutSpec(service);
  if (strategy?.kind !== "blue-green") reconcile(service);
  else planBlueGreen(draft, key, { service, keepMs: strategy.keepMs }, reconcile);
}

/** Stops tasks whose volumes are locked. Job tasks are left to finish, and members take turns. */
export function stopTasksWithLockedVolumes(draft: PlanDraft): void {
  const { state } = draft.view;
  for (const lock of state.volumeLocks ?? []) {
    const tasks = tasksWithVolumes(state, lock);
    const operation = lock.group ? groupsOf(state).get(lock.group)?.operation : undefined;
    const isPlanned = operation?.request.kind !== "failover";
    if (isPlanned && findAwaitedMemberOfAny(memberFactsOf(draft), tasks) !== undefined) continue;
    for (const task of tasks) {
      if (draft.isFull) return;
      if (task.desired === "running" && task.run === undefined && !draft.view.isFinished(task))
        draft.stop(task, { code: "volume_locked", purpose: lock.purpose });
    }
  }
}

/**
 * Stops tasks that cannot start because their data is lost or elsewhere, so that they are placed
 * again.
 */
function stopMisplaced(draft: PlanDraft, key: ServiceKey): void {
  const { view } = draft;
  for (const task of draft.activeTasks(key)) {
    const node = view.node(task.nodeId);
    if (draft.isFull || node === undefined) continue;
    // A pool whose file was deleted still accepts writes, but no standby receives them.
    // Only a task in a group reads the whole state. It joins one only before it starts.
    const isUnreplicated = groupsOfTask(view.stateFor(key), task).some(
      (group) => isPrimaryLost(view.state, group) && group.standbys.length > 0,
    );
    if (!isUnreplicated && !view.status(task)?.startFailures) continue;
    const isMisplaced = storageOfTask(view.state, task).some((mount) =>
      locationProblem(view.state, mount, task.nodeId, probeOf(view, node, mount.name)?.shareId),
    );
    if (isMisplaced || findClaimProblem(view.state, task, node))
      draft.stop(task, { code: "data_elsewhere" });
  }
}

/** Stops the leftover tasks of a job that became a long-running service. */
function stopRuns(draft: PlanDraft, key: ServiceKey): void {
  for (const task of draft.runningTasks(key)) {
    if (task.run !== undefined) draft.stop(task, { code: "left_job" });
  }
}

/** Stops the tasks of a missing service. This is a safeguard: removal already stops them. */
function stopOrphans(draft: PlanDraft, key: ServiceKey): void {
  for (const task of draft.runningTasks(key)) draft.stop(task, { code: "service_removed" });
}
