// Detects tasks that cannot be scheduled, blocked drains, and dependencies that will not become
// ready.

import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { pluralize, type ServiceKey, serviceKey } from "../../lib/index.ts";
import { conditionTexts } from "../../model/reasons/codes.ts";
import { isJobMode } from "../../model/spec/index.ts";
import { isFinishedReplica } from "../../model/state/finished-work.ts";
import {
  areRevisionsEquivalent,
  nodeName,
  onsetKeys,
  taskResources,
} from "../../model/state/index.ts";
import { isQuorumLost } from "../../model/state/observations.ts";
import type { PendingReplica } from "../../scheduler/index.ts";
import { resumeNodeAction, scaleAction, startAction, whyAction } from "./actions.ts";
import { type AlertCandidate, nodeSubject, serviceSubject } from "./alert.ts";
import {
  type AlertContext,
  type EvaluatedService,
  findOnset,
  isUpdating,
  recoveryOfRevision,
} from "./context.ts";
import { byCount, formatTaskShare, toSentence } from "./grammar.ts";
import { formatRolloutName, suggestRollback } from "./rollback.ts";
import { findSchedulingBlocker, type SchedulingBlocker } from "./scheduling-blocker.ts";
import type { TaskObservation } from "./task-observer.ts";

/** Stopping tasks release their resources within their grace period, usually ten seconds. */
const transientDelayMs = 20_000;
/** A drain usually waits for a budget only until the previous replacement is ready. */
const budgetDelayMs = 600_000;

/** Whether the leader reports the service as pending. Its report lists only the first few. */
export function isPendingAtLeader(
  { log: { leader }, observations }: AlertContext,
  key: ServiceKey,
): boolean {
  const reported = leader === undefined ? undefined : observations.reports.get(leader)?.pending;
  return reported?.some((each) => each.service === key) ?? false;
}

/** Whether the service may lack a task or have one to replace, so that the planner must be run. */
export function mayBePending(
  context: AlertContext,
  { key, service, taskObservations, slotCount: slots }: EvaluatedService,
): boolean {
  if (isPendingAtLeader(context, key)) return true;
  if (isJobMode(service.spec.mode))
    return (service.runs ?? []).some(({ state }) => state === "active");
  let settled = 0;
  for (const { task, isReachable, isHealthy } of taskObservations) {
    if (task.desired !== "running") continue;
    const canStay =
      isHealthy ||
      isFinishedReplica(context.state, task) ||
      (isReachable && context.state.nodes.get(task.nodeId)?.eligibility === "active");
    if (!canStay || !areRevisionsEquivalent(service, task.revision, service.revision)) return true;
    settled += 1;
  }
  return settled < slots;
}

/** Returns the unschedulable slots that have no task at all. */
export function findVacantSlots(
  context: AlertContext,
  subject: EvaluatedService,
  pending: readonly PendingReplica[],
): readonly PendingReplica[] {
  return pending.filter(
    (each) => each.cause === "unplaceable" && findSlotTasks(context, subject, each).length === 0,
  );
}

/** Detects unschedulable tasks: for empty slots, for an update, and for leaving a draining node. */
export function detectPendingAlerts(
  context: AlertContext,
  subject: EvaluatedService,
  pending: readonly PendingReplica[],
): readonly AlertCandidate[] {
  // Without a quorum nothing is replaced, and tasks on unreachable nodes may still be running.
  const groups = Map.groupBy(
    isQuorumLost(context)
      ? findVacantSlots(context, subject, pending)
      : pending.filter(({ cause }) => cause === "unplaceable"),
    (each) => {
      const occupant = findOccupant(findSlotTasks(context, subject, each));
      const node = occupant && context.state.nodes.get(occupant.task.nodeId);
      return node === undefined ? "empty" : node.eligibility === "drain" ? node : "held";
    },
  );
  const alerts = [...groups].map(([kind, slots]): AlertCandidate => {
    const tasks = kind === "held" && isUpdating(subject) ? 1 : slots.length;
    const blocker = findSchedulingBlocker(context, subject, slots[0]?.nodes ?? [], tasks);
    const candidate =
      kind === "empty"
        ? pendingAlert(context, subject, blocker, slots.length)
        : kind === "held"
          ? pendingReplacementAlert(context, subject, blocker, slots.length)
          : drainBlockedAlert(subject, kind.name, blocker, slots.length);
    const sinceMs =
      typeof kind === "string"
        ? pendingSinceMs(context, subject)
        : findOnset(context, kind.id, onsetKeys.drain)?.sinceMs;
    const isTransient = blocker.isTransient === true || isCapacityBeingFreed(context, slots[0]);
    return {
      ...candidate,
      tasks: slots.length,
      sinceMs,
      delayMs: isTransient ? transientDelayMs : 0,
    };
  });
  const byBudget = detectBudgetWaits(context, subject, pending);
  return [...alerts, ...byBudget.filter(({ id }) => alerts.every((alert) => alert.id !== id))];
}

/** Detects the drains that a disruption budget of the service holds up for long. */
function detectBudgetWaits(
  context: AlertContext,
  { key }: EvaluatedService,
  pending: readonly PendingReplica[],
): readonly AlertCandidate[] {
  const waiting = pending.filter(({ reason }) => reason === "disruption_budget");
  const alerts: AlertCandidate[] = [];
  if (waiting.length === 0) return alerts;
  for (const { id, name } of context.state.nodes.values()) {
    const count = waiting.filter(({ details }) => details.node === name).length;
    if (count === 0) continue;
    alerts.push({
      ...nodeSubject(name, "drain_blocked", key),
      namespace: serviceSubject(key, "drain_blocked").namespace,
      severity: "warning",
      cause: `The drain of ${name} is blocked, because a disruption budget keeps ${pluralize(count, "task")} of ${key} there.`,
      remedy: `Make more of its pods ready, or change the budget. To stop them regardless: skein node drain ${name} --ignore-budgets`,
      actions: [whyAction(key), resumeNodeAction(name)],
      tasks: count,
      sinceMs: findOnset(context, id, onsetKeys.drain)?.sinceMs,
      delayMs: budgetDelayMs,
    });
  }
  return alerts;
}

/** A task that is moving with its revision has a place already: only its update lacks one. */
function findOccupant(tasks: readonly TaskObservation[]): TaskObservation | undefined {
  const reachable = tasks.filter(({ isReachable }) => isReachable);
  const isMoving = ({ task: { id, revision } }: TaskObservation) =>
    reachable.some(({ task }) => task.replaces === id && task.revision === revision);
  return reachable.find((each) => !isMoving(each));
}

type AlertText = Omit<AlertCandidate, "tasks" | "sinceMs">;

function pendingAlert(
  context: AlertContext,
  subject: EvaluatedService,
  blocker: SchedulingBlocker,
  count: number,
): AlertText {
  const { key, service, slotCount: slots } = subject;
  const { mode, autoscale } = service.spec;
  const fitting = slots - count;
  const mayScale = mode.kind === "replicated" && autoscale === undefined && fitting > 0;
  const areAllPending = count === slots;
  return {
    ...serviceSubject(key, "no_place"),
    severity: "broken",
    cause: toSentence(
      `${formatTaskShare(count, slots)} ${byCount(count, "is", "are")} pending: ${blocker.cause}`,
    ),
    remedy: toSentence(blocker.remedy),
    actions: [
      whyAction(key),
      ...(blocker.actions ?? []),
      ...(mayScale ? [scaleAction(key, fitting)] : []),
      ...(areAllPending && blocker.actions === undefined ? suggestRollback(context, subject) : []),
    ],
  };
}

function pendingReplacementAlert(
  context: AlertContext,
  subject: EvaluatedService,
  blocker: SchedulingBlocker,
  count: number,
): AlertText {
  const { key, service } = subject;
  const isUpdate = isUpdating(subject);
  const what = isUpdate
    ? `${formatRolloutName(service)} cannot schedule a new task`
    : `${pluralize(count, "task")} should move but cannot be scheduled`;
  return {
    ...serviceSubject(key, "no_place", "successor"),
    recovery: recoveryOfRevision(subject),
    severity: "warning",
    cause: `${what}: ${blocker.cause}.`,
    remedy: toSentence(blocker.remedy),
    actions: [
      whyAction(key),
      ...(blocker.actions ?? []),
      ...(isUpdate ? suggestRollback(context, subject) : []),
    ],
  };
}

function drainBlockedAlert(
  { key }: EvaluatedService,
  name: string,
  blocker: SchedulingBlocker,
  count: number,
): AlertText {
  const isOnlyOne = blocker.drainCause !== undefined;
  const cause = blocker.drainCause ?? blocker.cause;
  return {
    ...nodeSubject(name, "drain_blocked", key),
    namespace: serviceSubject(key, "drain_blocked").namespace,
    severity: "warning",
    cause: `The drain of ${name} is blocked, because ${pluralize(count, "task")} of ${key} cannot be rescheduled: ${cause}.`,
    remedy: toSentence(isOnlyOne ? blocker.remedy : `${blocker.remedy}; otherwise resume ${name}`),
    actions: [whyAction(key), resumeNodeAction(name)],
  };
}

/** Detects a dependency that is missing, stopped or broken. Waiting for a healthy one is normal. */
export function detectDependencyAlerts(
  context: AlertContext,
  subject: EvaluatedService,
  pending: readonly PendingReplica[],
  broken: ReadonlySet<string>,
): readonly AlertCandidate[] {
  const { key, service, taskObservations } = subject;
  const waiting = pending.filter(({ cause }) => cause === "waiting_for_dependency");
  const blocker = waiting[0] && explainWait(context, service.spec.namespace, waiting[0], broken);
  if (blocker === undefined) return [];
  const isUpdate = taskObservations.some(({ task }) => shouldRun(task));
  return [
    {
      ...serviceSubject(key, "dependency"),
      recovery: recoveryOfRevision(subject),
      severity: isUpdate ? "warning" : "broken",
      tasks: waiting.length,
      sinceMs: pendingSinceMs(context, subject),
      cause: `${isUpdate ? "Its update" : "It"} is waiting for ${blocker.cause}.`,
      remedy: toSentence(blocker.remedy),
      actions: [whyAction(key), ...(blocker.actions ?? [])],
    },
  ];
}

/** The cause continues "is waiting for". */
function explainWait(
  context: AlertContext,
  namespace: string,
  { reason, details }: PendingReplica,
  broken: ReadonlySet<string>,
): SchedulingBlocker | undefined {
  if (reason === "awaiting_claim") {
    const remedy = `check the PersistentVolumeClaims of namespace ${namespace}, and that their storage classes exist`;
    return { cause: "a claim that is missing, unbound or taken", remedy };
  }
  if (reason === "awaiting_resume") {
    const remedy = "if the original cluster is gone, run `skein backup --resume`";
    return {
      cause: "this rebuilt cluster to be resumed, since it writes to shared storage",
      remedy,
    };
  }
  if (reason === "config_unavailable") {
    const remedy = "create it, or correct the reference";
    return { cause: `the ${details.object}, which does not exist`, remedy };
  }
  if (reason === "data_unusable") {
    const remedy = `follow the remedy in \`skein events -n ${namespace}\`, or undo the change`;
    return { cause: `a version that can use its files on ${details.node}`, remedy };
  }
  if (reason === "data_unsaved" && details.volume === undefined) {
    const remedy = "fix the cause, or give the service `x-restore-point: false`";
    return { cause: "a restore point of its data, which has failed", remedy };
  }
  if (reason === "data_unsaved") {
    const remedy = "fix the cause. To update without a copy, stop the database and start it again";
    return { cause: `a backup or snapshot of ${details.volume}, which has failed`, remedy };
  }
  if (reason === "revision_unready") {
    const remedy = "deploy a fix, roll back, or restart the service to try again";
    return { cause: "a fix, because none of its new tasks became ready", remedy };
  }
  const { dependency: name, condition } = details;
  if (name === undefined || condition === undefined) return undefined;
  const blocker = findDependencyBlocker(context, serviceKey(namespace, name), broken);
  return (
    blocker && { ...blocker, cause: `${name} ${conditionTexts[condition]}, but ${blocker.cause}` }
  );
}

function findDependencyBlocker(
  { state }: AlertContext,
  key: ServiceKey,
  broken: ReadonlySet<string>,
): SchedulingBlocker | undefined {
  const other = state.services.get(key);
  if (other === undefined) {
    const remedy = `deploy ${key}, or remove it from depends_on`;
    return { cause: "that service does not exist", remedy };
  }
  if (other.spec.isStopped === true) {
    return {
      cause: "that service is stopped",
      remedy: `start ${key}`,
      actions: [startAction(key)],
    };
  }
  if (!broken.has(`service/${key}`)) return undefined;
  return {
    cause: "that service is broken",
    remedy: `fix ${key}; this service then starts automatically`,
  };
}

/** Returns the start time that the leader recorded. */
function pendingSinceMs(context: AlertContext, { key }: EvaluatedService): number | undefined {
  const { leader } = context.log;
  return leader && findOnset(context, leader, onsetKeys.pending(key))?.sinceMs;
}

function findSlotTasks(
  { state }: AlertContext,
  { taskObservations }: EvaluatedService,
  { slot, nodeName: only }: PendingReplica,
): readonly TaskObservation[] {
  return taskObservations.filter(
    ({ task }) =>
      shouldRun(task) &&
      (only === undefined ? task.slot === slot : nodeName(state, task.nodeId) === only),
  );
}

/** Whether stopping tasks are about to release resources on a node that lacks them. */
function isCapacityBeingFreed(
  { state, taskObservations }: AlertContext,
  slot: PendingReplica | undefined,
): boolean {
  const short = new Set(
    slot?.nodes
      .filter(
        ({ code, missing, tooSmall }) => code === "host_port_in_use" || (missing && !tooSmall),
      )
      .map(({ nodeId }) => nodeId),
  );
  if (short.size === 0) return false;
  return taskObservations.values().some((list) =>
    list.some(({ task, status }) => {
      const isStopping = task.desired === "stopped" && status?.phase !== "failed";
      if (!isStopping || task.result !== undefined || !short.has(task.nodeId)) return false;
      const { cpuMillis, memoryBytes, hostPorts, resources } = taskResources(state, task);
      return Boolean(cpuMillis || memoryBytes || hostPorts?.length || resources);
    }),
  );
}
