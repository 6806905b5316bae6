// Detects failing tasks, and rollouts that are paused or stalled.

import { minStableMs, shouldRun, slotKeyOf } from "../../api/views/rollout/replica-failures.ts";
import { pluralize } from "../../lib/index.ts";
import type { AlertRecovery } from "../../model/state/alert-record.ts";
import { describeUndo } from "../../model/state/databases/format-restore.ts";
import {
  areRevisionsEquivalent,
  imagesToPrefetch,
  isServing,
  nodeName,
  taskRecoveryMs,
  templateOf,
} from "../../model/state/index.ts";
import { restoredRevisionOf } from "../../model/state/releases/undone-revisions.ts";
import { describeDataLeftBehind } from "../../model/state/restore-points/describe.ts";
import type { PendingReplica } from "../../scheduler/index.ts";
import {
  logsAction,
  restartAction,
  resumeRolloutAction,
  rollbackAction,
  type SuggestedAction,
  whyAction,
} from "./actions.ts";
import { type AlertCandidate, type AlertReason, serviceSubject } from "./alert.ts";
import {
  type AlertContext,
  type EvaluatedService,
  isUpdating,
  recoveryOfRevision,
} from "./context.ts";
import type { FailureDescription } from "./describe-failure.ts";
import { type FailingSlot, findFailingSlots } from "./failing-slots.ts";
import { byCount, formatTaskShare, toSentence } from "./grammar.ts";
import { describeOthers, findPausedRelease } from "./release-alerts.ts";
import { describeOnce, describeRevisionFailure, formatPastFailure } from "./revision-failure.ts";
import {
  formatRolloutName,
  isRestartRevision,
  keepsNewImage,
  suggestRestore,
  suggestRollback,
} from "./rollback.ts";

/** Failures after which the task may have logs. */
const reasonsWithLogs: ReadonlySet<AlertReason> = new Set([
  "crash_loop",
  "out_of_memory",
  "unhealthy",
  "not_listening",
  "task_failed",
]);

export function detectServiceAlerts(
  context: AlertContext,
  subject: EvaluatedService,
  unplaced: readonly PendingReplica[],
): readonly AlertCandidate[] {
  const { service } = subject;
  const failing = findFailingSlots(context, subject, unplaced);
  const hasFailed = service.rollout === "paused" && (service.pauseCause ?? "failed") === "failed";
  const isPaused = service.rollout === "paused" || service.pausedAtRevision !== undefined;
  const rolloutFailures = hasFailed ? selectRolloutFailures(context, subject, failing) : [];
  const others = failing.filter((each) => !rolloutFailures.includes(each));
  return [
    ...Map.groupBy(others, ({ failure }) => failure.reason)
      .values()
      .flatMap((slots) => detectFailingTasks(context, subject, slots)),
    ...(hasFailed ? [failedRolloutAlert(context, subject, rolloutFailures)] : []),
    ...(isPaused && !hasFailed ? [pausedRolloutAlert(context, subject)] : []),
    ...detectPrefetchFailure(context, subject),
  ];
}

/**
 * Returns the slots that fail because of the rollout. A restart keeps the template, so old tasks
 * that fail the same way count too.
 */
function selectRolloutFailures(
  context: AlertContext,
  subject: EvaluatedService,
  failing: readonly FailingSlot[],
) {
  const { service } = subject;
  const own = failing.filter(({ isNew }) => isNew);
  if (!isRestartRevision(service)) return own;
  const reference =
    own[0]?.failure ??
    describeRevisionFailure(context, subject, service.revision) ??
    failing[0]?.failure;
  const older = failing.filter(
    ({ isNew, failure }) => !isNew && failure.reason === reference?.reason,
  );
  return [...own, ...older];
}

function detectFailingTasks(
  context: AlertContext,
  subject: EvaluatedService,
  slots: readonly FailingSlot[],
): AlertCandidate[] {
  const { key } = subject;
  const [first] = slots;
  if (first === undefined) return [];
  const { failure } = first;
  const count = slots.length;
  const tasks =
    isUpdating(subject) && first.isNew
      ? formatNewTasks(count)
      : formatTaskShare(count, subject.slotCount);
  const isRevisionsFault = first.isNew && failure.reason !== "task_paused";
  return [
    {
      ...serviceSubject(key, failure.reason),
      recovery: recoveryOfSlots(subject, slots),
      severity: slots.every(({ isServed }) => isServed) ? "warning" : "broken",
      tasks: count,
      sinceMs: Math.min(...slots.map(({ sinceMs }) => sinceMs)),
      cause: toSentence(`${tasks} ${failure.predicate(count)}`),
      remedy: withRestore(failure.remedy, suggestRestore(context, subject)),
      actions: [
        ...inspectionActions(subject, failure),
        ...(failure.reason === "task_failed" ? [restartAction(key)] : []),
        ...(isRevisionsFault ? suggestUsefulRollback(context, subject, failure) : []),
      ],
    },
  ];
}

function failedRolloutAlert(
  context: AlertContext,
  subject: EvaluatedService,
  slots: readonly FailingSlot[],
): AlertCandidate {
  const { key, service } = subject;
  const failure = slots[0]?.failure ?? describeRevisionFailure(context, subject, service.revision);
  const count = slots.length;
  const tasks = slots.every(({ isNew }) => isNew)
    ? formatNewTasks(count)
    : formatTaskShare(count, subject.slotCount);
  const what = slots[0]
    ? `${tasks} ${slots[0].failure.predicate(count)}`
    : formatPastFailure(failure);
  const failed = {
    what,
    isFailing: slots.length > 0,
    rollbackActions: suggestUsefulRollback(context, subject, failure),
  };
  const text = describePause(context, subject, failed);
  const release = findPausedRelease(context.state, key);
  return {
    ...serviceSubject(key, "update_failed"),
    recovery: recoveryOfSlots(subject, slots),
    severity: slots.every(({ isServed }) => isServed) ? "warning" : "broken",
    tasks: count,
    sinceMs: service.revisions?.at(-1)?.atMs ?? service.updatedAtMs,
    ...text,
    cause: text.cause + (release ? describeOthers(release) : ""),
    actions: [...inspectionActions(subject, failure), ...text.actions],
  };
}

type RolloutFailure = {
  readonly what: string;
  /** False if no task is failing now. */
  readonly isFailing: boolean;
  readonly rollbackActions: readonly SuggestedAction[];
};

type AlertText = Pick<AlertCandidate, "cause" | "remedy" | "actions">;

function describePause(
  context: AlertContext,
  subject: EvaluatedService,
  failed: RolloutFailure,
): AlertText {
  const { state } = context;
  const { service } = subject;
  if (restoredRevisionOf(service) !== undefined) {
    const text = describeFailedRollback(subject, failed);
    return { ...text, remedy: describeDataLeftBehind(state, service) ?? text.remedy };
  }
  if (service.spec.update.failureAction === "rollback" && keepsNewImage(state, service))
    return describePausedDatabase(subject, failed, describeUndo(state, service));
  const text = describeFailedUpdate(subject, failed);
  return { ...text, remedy: withRestore(text.remedy, suggestRestore(context, subject)) };
}

function withRestore(remedy: string, restore: string | undefined): string {
  return restore === undefined ? remedy : `${remedy} ${restore}`;
}

function describeFailedUpdate(
  { key, service, taskObservations }: EvaluatedService,
  { what, isFailing, rollbackActions }: RolloutFailure,
): AlertText {
  const old = taskObservations.filter(
    ({ task, status, isReachable }) =>
      shouldRun(task) &&
      isReachable &&
      status !== undefined &&
      isServing(status) &&
      !areRevisionsEquivalent(service, task.revision, service.revision),
  ).length;
  const meanwhile =
    old === 0 ? "" : `${pluralize(old, "old task")} ${byCount(old, "is", "are")} still serving: `;
  const advice = `fix the cause and redeploy${isFailing ? "" : ", or resume the rollout"}`;
  return {
    cause: `${formatRolloutName(service)} is paused: ${what}.`,
    remedy: toSentence(
      `${meanwhile}${advice}${rollbackActions.length === 0 ? "" : "; otherwise roll back"}`,
    ),
    actions: [...rollbackActions, ...(isFailing ? [] : [resumeRolloutAction(key)])],
  };
}

function describePausedDatabase(
  { key, service }: EvaluatedService,
  { what, isFailing }: RolloutFailure,
  undo = "Return to the old image only with a backup from before the update.",
): AlertText {
  return {
    cause: `${formatRolloutName(service)} is paused: ${what}. It was not rolled back, because the new image may have converted the database's files.`,
    remedy: `Read its logs, fix the cause and redeploy${isFailing ? "" : ", or resume the rollout"}. ${undo}`,
    actions: isFailing ? [] : [resumeRolloutAction(key)],
  };
}

/** The restored revision fails too, so the change may not be the cause. */
function describeFailedRollback(
  { key, service }: EvaluatedService,
  { what, isFailing, rollbackActions }: RolloutFailure,
): AlertText {
  const { cause: origin, failedService } = service.revisions?.at(-1) ?? {};
  const isAutomatic = origin === "failed";
  const failed =
    isAutomatic && failedService === undefined
      ? `The update to revision ${service.revision - 1} failed, and so did the rollback to revision ${restoredRevisionOf(service)}`
      : `${formatRolloutName(service)} failed`;
  const outside = "look for a cause outside the service, such as its data or its dependencies";
  const cause = isAutomatic
    ? `the previous revision fails too: ${outside}`
    : `if that revision has ever worked, ${outside}`;
  const advice = isFailing
    ? cause
    : "no task is failing now: finish the rollback, or deploy a fixed version";
  const further = `; otherwise roll back ${isAutomatic ? "further" : "from it"}`;
  return {
    cause: `${failed}: ${what}.`,
    remedy: toSentence(`${advice}${rollbackActions.length === 0 ? "" : further}`),
    actions: [
      ...rollbackActions,
      ...(isFailing ? [] : [resumeRolloutAction(key, "Finish rollback")]),
    ],
  };
}

function pausedRolloutAlert(context: AlertContext, subject: EvaluatedService): AlertCandidate {
  const { key, service } = subject;
  const isCanary = service.pauseCause === "canary";
  return {
    ...serviceSubject(key, "update_waits"),
    severity: "warning",
    tasks: 0,
    sinceMs: service.updatedAtMs,
    cause: `${formatRolloutName(service)} ${isCanary ? "is waiting after its canary" : "was paused manually"}.`,
    remedy: "Resume it if the new tasks are healthy; otherwise roll back.",
    actions: [logsAction(key), resumeRolloutAction(key), ...suggestRollback(context, subject)],
  };
}

/** Suggests a rollback, unless the target revision is not serving and failed the same way. */
function suggestUsefulRollback(
  context: AlertContext,
  subject: EvaluatedService,
  failure: FailureDescription | undefined,
): readonly SuggestedAction[] {
  const revision = context.rollbackTarget(subject);
  if (revision === undefined) return [];
  const serves = subject.taskObservations.some(
    ({ task, isHealthy }) =>
      isHealthy &&
      shouldRun(task) &&
      areRevisionsEquivalent(subject.service, task.revision, revision),
  );
  const before = serves ? undefined : describeRevisionFailure(context, subject, revision);
  return before !== undefined && before.reason === failure?.reason
    ? []
    : [rollbackAction(subject.key)];
}

/**
 * Detects a failed image prefetch. A stop-first update fetches its image before it stops any task.
 */
function detectPrefetchFailure(context: AlertContext, subject: EvaluatedService): AlertCandidate[] {
  const { state, observations } = context;
  const { key, service } = subject;
  for (const { task, status, isReachable } of subject.taskObservations) {
    if (task.revision === service.revision || !isReachable || !templateOf(state, task)) continue;
    const report = observations.reports.get(task.nodeId);
    const prefetched = imagesToPrefetch(state, task, status, report?.capacity);
    const missing = report?.images?.find(({ image, isThere, failures }) => {
      return !isThere && failures > 0 && prefetched.includes(image);
    });
    if (missing === undefined) continue;
    const node = nodeName(state, task.nodeId);
    const { message = "", details = {} } = missing;
    const failure = describeOnce(
      context,
      { reason: "image_unavailable", message, details },
      undefined,
      node,
    );
    return [
      {
        ...serviceSubject(key, "image_unavailable", "ahead"),
        recovery: recoveryOfRevision(subject),
        severity: "warning",
        tasks: 0,
        sinceMs: service.updatedAtMs,
        cause: `${formatRolloutName(service)} cannot start on ${node}: ${failure.startError}.`,
        remedy: failure.remedy,
        actions: [...inspectionActions(subject, failure), ...suggestRollback(context, subject)],
      },
    ];
  }
  return [];
}

/** Detects an update of pods that has passed its progress deadline. */
export function detectStalledUpdate(
  context: AlertContext,
  subject: EvaluatedService,
): AlertCandidate[] {
  const { key, service } = subject;
  const { progress, revision, pausedAtRevision } = service;
  if (progress?.state !== "stalled" || progress.revision !== revision) return [];
  if (pausedAtRevision !== undefined) return [];
  const undo = suggestRestore(context, subject);
  return [
    {
      ...serviceSubject(key, "update_stalled"),
      severity: "warning",
      tasks: 0,
      sinceMs: progress.atMs,
      recovery: recoveryOfRevision(subject),
      cause: `${formatRolloutName(service)} has made no progress within its deadline.`,
      remedy: undo
        ? `Fix what its new pods wait for. ${undo}`
        : "Fix what its new pods wait for, or roll back.",
      actions: [whyAction(key), ...suggestRollback(context, subject)],
    },
  ];
}

function recoveryOfSlots(subject: EvaluatedService, slots: readonly FailingSlot[]): AlertRecovery {
  const revision = Math.max(...slots.map(({ task }) => task.revision));
  const longestMs = Math.max(0, ...slots.map(({ stableMs = 0 }) => stableMs));
  // Rounded, so that the record does not change with every crash.
  const stableMs = Math.min(Math.ceil(longestMs / minStableMs) * minStableMs, taskRecoveryMs);
  const areAllOld = slots.length > 0 && slots.every(({ isNew }) => !isNew);
  const present = [...slots, ...subject.taskObservations.filter(({ task }) => shouldRun(task))];
  return {
    ...(areAllOld ? { revision } : recoveryOfRevision(subject)),
    stableMs,
    slots: new Set(present.map(({ task }) => slotKeyOf(subject.service, task))).size,
  };
}

function inspectionActions(
  { key }: EvaluatedService,
  failure: FailureDescription | undefined,
): readonly SuggestedAction[] {
  const hasRun = failure === undefined || reasonsWithLogs.has(failure.reason);
  return [whyAction(key), ...(hasRun ? [logsAction(key)] : []), ...(failure?.actions ?? [])];
}

function formatNewTasks(count: number): string {
  return count === 1 ? "its new task" : `${count} of its new tasks`;
}
