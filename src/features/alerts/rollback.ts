// Decides whether an alert should suggest a rollback, by simulating it.

import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { findServer } from "../../model/state/databases/database-data.ts";
import { describeUndo } from "../../model/state/databases/format-restore.ts";
import { isRolledOut } from "../../model/state/databases/restore-points.ts";
import { templatesBefore } from "../../model/state/fsm/apply-rollback.ts";
import {
  areRevisionsEquivalent,
  type ClusterState,
  preview,
  type Service,
} from "../../model/state/index.ts";
import {
  findDatabaseRevision,
  keepsNewData,
} from "../../model/state/releases/database-revision.ts";
import { restoredRevisionOf, wasRolledBack } from "../../model/state/releases/undone-revisions.ts";
import { describeDataLeftBehind } from "../../model/state/restore-points/describe.ts";
import { isSchedulable, mayHaveRun } from "../../scheduler/index.ts";
import { rollbackAction, type SuggestedAction } from "./actions.ts";
import type { AlertContext, AlertInputs, EvaluatedService } from "./context.ts";

/** How long a planner result is cached. A service or membership change also invalidates it. */
const cacheTtlMs = 5_000;

/** A database without a health check may fail only after its update has counted as a success. */
const recentUpdateMs = 3_600_000;

type CachedResult = {
  readonly cacheKey: readonly unknown[];
  readonly atMs: number;
  readonly fits: boolean;
};

/** Finds the target of a rollback. Caches planner results, which are expensive. */
export class RollbackChecker {
  readonly #cache = new WeakMap<Service, CachedResult>();

  /** Undefined if the rollback would be rejected, undo an earlier one, endanger data or not be scheduled. */
  findTarget(
    { state, observations, nowMs }: AlertInputs,
    subject: EvaluatedService,
  ): number | undefined {
    const { key, service, taskObservations } = subject;
    const command = { kind: "roll_back_service", service: key, nowMs } as const;
    const after = preview(state, command);
    const revision = after.state.services.get(key)?.revisions?.at(-1)?.source;
    if (after.outcome.kind !== "accepted" || revision === undefined) return undefined;
    if (wasRolledBack(service, revision)) return undefined;
    if (keepsNewImage(state, service, revision) || suggestRestore({ state, nowMs }, subject))
      return undefined;
    const isRunning = taskObservations.some(
      ({ task, isReachable }) =>
        isReachable && shouldRun(task) && areRevisionsEquivalent(service, task.revision, revision),
    );
    if (isRunning) return revision;
    const cacheKey = [state.nodes, observations.members, observations.reports.size];
    let cached = this.#cache.get(service);
    const isFresh = cached !== undefined && Math.abs(nowMs - cached.atMs) < cacheTtlMs;
    if (!isFresh || cacheKey.some((each, i) => each !== cached?.cacheKey[i])) {
      const fits = isSchedulable({ state: after.state, observations, now: nowMs }, key);
      cached = { cacheKey, atMs: nowMs, fits };
      this.#cache.set(service, cached);
    }
    return cached?.fits ? revision : undefined;
  }
}

/** Whether a service is a database that has run an image which an earlier revision lacks. */
export function keepsNewImage(
  state: ClusterState,
  service: Service,
  revision = templatesBefore(service)[0]?.[0],
): boolean {
  const { spec } = service;
  if (revision === undefined || spec.owner !== undefined || !keepsNewData(spec)) return false;
  return findDatabaseRevision(state, service, revision) !== undefined;
}

/**
 * Says how to return the data that a failed or undone release has left behind, or how to undo the
 * unfinished or recent update of a database whose new image may have run.
 */
export function suggestRestore(
  { state, nowMs }: Pick<AlertContext, "state" | "nowMs">,
  { service, taskObservations }: EvaluatedService,
): string | undefined {
  const leftBehind = describeDataLeftBehind(state, service);
  if (leftBehind !== undefined) return leftBehind;
  const image = findServer(service.spec)?.image;
  const previous = templatesBefore(service)[0]?.[1];
  if (!image || !previous || findServer(service.spec, previous)?.image === image) return undefined;
  const { revision, revisions, completedRevision = revision } = service;
  const first = Math.min(completedRevision + 1, revision);
  const hasRun = taskObservations.some(
    ({ task, status }) => task.revision >= first && mayHaveRun(task, status),
  );
  const isRecent = nowMs - (revisions?.at(-1)?.atMs ?? 0) < recentUpdateMs;
  const isSuspect = hasRun && (isRecent || !isRolledOut(state, service));
  return isSuspect ? describeUndo(state, service) : undefined;
}

export function suggestRollback(
  context: AlertContext,
  subject: EvaluatedService,
): readonly SuggestedAction[] {
  return context.rollbackTarget(subject) === undefined ? [] : [rollbackAction(subject.key)];
}

/** Names the current rollout, for the start of a sentence. */
export function formatRolloutName(service: Service): string {
  if (isRestartRevision(service)) return "The restart";
  const source = restoredRevisionOf(service);
  return source === undefined
    ? `The update to revision ${service.revision}`
    : `The rollback to revision ${source}`;
}

/** Whether the current revision is a restart of the previous one. */
export function isRestartRevision({ revisions }: Service): boolean {
  return revisions?.at(-1)?.cause === "restart";
}
