// Detects failing tasks, paused or rolled-back rollouts, and failed job runs.

import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { counted, elapsedMs } from "../../lib/index.ts";
import { decodeStoredFailure } from "../../model/reasons/legacy/state.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import { isJobMode, type TaskTemplate } from "../../model/spec/index.ts";
import { imagesAhead, isAlike, isServing, nodeName, templateOf } from "../../model/state/index.ts";
import type { Pending } from "../../scheduler/index.ts";
import { type Action, logs, restart, resumeRollout, rollBack, typed, why } from "./actions.ts";
import { type Finding, ofService, type Reason } from "./concern.ts";
import { type FailingPlace, failingPlaces } from "./failing-places.ts";
import { describeFailure, type Failure } from "./failure.ts";
import { type Case, isUpdating, type Scene } from "./scene.ts";
import { isRestarted, rolloutName, sourceOf, wayBack } from "./ways-back.ts";
import { byCount, clause, sentence, tasksText } from "./words.ts";

const rolledBackMs = 86_400_000;

/** Failures after which the task may have logs. */
const haveRun: ReadonlySet<Reason> = new Set([
  "crash_loop",
  "out_of_memory",
  "unhealthy",
  "not_listening",
  "task_failed",
]);

export function serviceFindings(
  scene: Scene,
  found: Case,
  unplaced: readonly Pending[],
): readonly Finding[] {
  const { service } = found;
  const failing = failingPlaces(scene, found, unplaced);
  const hasFailed = service.rollout === "paused" && (service.pauseCause ?? "failed") === "failed";
  const ofUpdate = hasFailed ? placesOfUpdate(scene, found, failing) : [];
  const others = failing.filter((each) => !ofUpdate.includes(each));
  return [
    ...Map.groupBy(others, ({ failure }) => failure.reason)
      .values()
      .flatMap((places) => failingTasks(scene, found, places)),
    ...(hasFailed ? [failedRollout(scene, found, ofUpdate)] : []),
    ...(service.rollout === "paused" && !hasFailed ? [waitingUpdate(scene, found)] : []),
    ...rolledBack(scene, found),
    ...imageAhead(scene, found),
    ...failedRun(scene, found),
  ];
}

/**
 * Returns the slots that fail because of the rollout. A restart keeps the template, so old tasks
 * that fail the same way count too.
 */
function placesOfUpdate(scene: Scene, found: Case, failing: readonly FailingPlace[]) {
  const { service } = found;
  const own = failing.filter(({ isNew }) => isNew);
  if (!isRestarted(service)) return own;
  const like = own[0]?.failure ?? recalled(scene, found, service.revision) ?? failing[0]?.failure;
  const older = failing.filter(({ isNew, failure }) => !isNew && failure.reason === like?.reason);
  return [...own, ...older];
}

function failingTasks(scene: Scene, found: Case, places: readonly FailingPlace[]): Finding[] {
  const { key } = found;
  const [first] = places;
  if (first === undefined) return [];
  const { failure } = first;
  const count = places.length;
  const who = isUpdating(found) && first.isNew ? newTasks(count) : tasksText(count, found.places);
  const isRevisionsFault = first.isNew && failure.reason !== "task_paused";
  return [
    {
      ...ofService(key, failure.reason),
      severity: places.every(({ isServed }) => isServed) ? "warning" : "broken",
      tasks: count,
      sinceMs: Math.min(...places.map(({ sinceMs }) => sinceMs)),
      cause: sentence(`${who} ${failure.predicate(count)}`),
      remedy: failure.remedy,
      actions: [
        ...lookingAt(found, failure),
        ...(failure.reason === "task_failed" ? [restart(key)] : []),
        ...(isRevisionsFault ? wayOutOf(scene, found, failure) : []),
      ],
    },
  ];
}

function failedRollout(scene: Scene, found: Case, places: readonly FailingPlace[]): Finding {
  const { key, service } = found;
  const failure = places[0]?.failure ?? recalled(scene, found, service.revision);
  const count = places.length;
  const who = places.every(({ isNew }) => isNew) ? newTasks(count) : tasksText(count, found.places);
  const what = places[0] ? `${who} ${places[0].failure.predicate(count)}` : pastFailure(failure);
  const failed = { what, isFailing: places.length > 0, back: wayOutOf(scene, found, failure) };
  const told =
    sourceOf(service) === undefined ? failedUpdate(found, failed) : failedRollBack(found, failed);
  return {
    ...ofService(key, "update_failed"),
    severity: places.every(({ isServed }) => isServed) ? "warning" : "broken",
    tasks: count,
    sinceMs: service.revisions?.at(-1)?.atMs ?? service.updatedAtMs,
    ...told,
    actions: [...lookingAt(found, failure), ...told.actions],
  };
}

type Failed = {
  readonly what: string;
  /** False if no task is failing now. */
  readonly isFailing: boolean;
  readonly back: readonly Action[];
};

type Told = Pick<Finding, "cause" | "remedy" | "actions">;

function failedUpdate({ key, service, sightings }: Case, { what, isFailing, back }: Failed): Told {
  const old = sightings.filter(
    ({ task, status, isHeard }) =>
      shouldRun(task) &&
      isHeard &&
      status !== undefined &&
      isServing(status) &&
      !isAlike(service, task.revision, service.revision),
  ).length;
  const meanwhile =
    old === 0 ? "" : `${counted(old, "old task")} ${byCount(old, "is", "are")} still serving: `;
  const ways = `fix the cause and redeploy${isFailing ? "" : ", or resume the rollout"}`;
  return {
    cause: `${rolloutName(service)} is paused: ${what}.`,
    remedy: sentence(`${meanwhile}${ways}${back.length === 0 ? "" : "; otherwise roll back"}`),
    actions: [...back, ...(isFailing ? [] : [resumeRollout(key)])],
  };
}

/** The restored revision fails too, so the change may not be the cause. */
function failedRollBack({ key, service }: Case, { what, isFailing, back }: Failed): Told {
  const isAutomatic = service.revisions?.at(-1)?.cause === "failed";
  const failed = isAutomatic
    ? `The update to revision ${service.revision - 1} failed, and so did the rollback to revision ${sourceOf(service)}`
    : `${rolloutName(service)} failed`;
  const outside = "look for a cause outside the service, such as its data or its dependencies";
  const cause = isAutomatic
    ? `the previous revision fails too: ${outside}`
    : `if that revision has ever worked, ${outside}`;
  const ways = isFailing
    ? cause
    : "no task is failing now: finish the rollback, or deploy a fixed version";
  const further = `; otherwise roll back ${isAutomatic ? "further" : "from it"}`;
  return {
    cause: `${failed}: ${what}.`,
    remedy: sentence(`${ways}${back.length === 0 ? "" : further}`),
    actions: [...back, ...(isFailing ? [] : [resumeRollout(key, "Finish rollback")])],
  };
}

function waitingUpdate(scene: Scene, found: Case): Finding {
  const { key, service } = found;
  const isCanary = service.pauseCause === "canary";
  return {
    ...ofService(key, "update_waits"),
    severity: "warning",
    tasks: 0,
    sinceMs: service.updatedAtMs,
    cause: `${rolloutName(service)} ${isCanary ? "is waiting after its canary" : "was paused manually"}.`,
    remedy: "Resume it if the new tasks are healthy; otherwise roll back.",
    actions: [logs(key), resumeRollout(key), ...wayBack(scene, found)],
  };
}

function rolledBack(scene: Scene, found: Case): Finding[] {
  const { key, service } = found;
  if (service.rollout !== "rolled_back") return [];
  const { atMs = service.updatedAtMs, source } = service.revisions?.at(-1) ?? {};
  if (elapsedMs(atMs, scene.nowMs) > rolledBackMs) return [];
  const revision = service.revision - 1;
  const failure = recalled(scene, found, revision);
  const isRestart = service.revisions?.at(-2)?.cause === "restart";
  const before = source === undefined ? "The previous revision" : `Revision ${source}`;
  return [
    {
      ...ofService(key, "update_rolled_back"),
      severity: "warning",
      tasks: 0,
      sinceMs: atMs,
      cause: `The ${isRestart ? "restart" : `update to revision ${revision}`} was rolled back: ${pastFailure(failure)}.`,
      remedy: isRestart
        ? "Fix what prevents new tasks from running, then restart or redeploy."
        : `${before} was restored: fix or revert the change, and redeploy.`,
      actions: [
        why(key),
        ...(failure?.actions ?? []),
        ...(isRestart ? [] : [typed("Show changes", `skein history ${key}`, key)]),
      ],
    },
  ];
}

/** Suggests a rollback, unless the target revision is not serving and failed the same way. */
function wayOutOf(scene: Scene, found: Case, failure: Failure | undefined): readonly Action[] {
  const revision = scene.revisionBack(found);
  if (revision === undefined) return [];
  const serves = found.sightings.some(
    ({ task, isWell }) =>
      isWell && shouldRun(task) && isAlike(found.service, task.revision, revision),
  );
  const before = serves ? undefined : recalled(scene, found, revision);
  return before !== undefined && before.reason === failure?.reason ? [] : [rollBack(found.key)];
}

function recalled(scene: Scene, { key, service }: Case, revision: number): Failure | undefined {
  const { atMs = service.createdAtMs } =
    service.revisions?.find((each) => each.revision === revision) ?? {};
  const reported = scene.recall(key, { revision, atMs });
  return reported && describeOnce(scene, reported, service.templates.get(revision));
}

function describeOnce(
  { audience }: Scene,
  reported: TaskFailure,
  template: TaskTemplate | undefined,
  node = "its node",
): Failure {
  return describeFailure(reported, { audience, template, node, isRepeated: false });
}

function pastFailure(failure: Failure | undefined): string {
  if (failure === undefined) return "its new tasks failed";
  return `a new task ${failure.pastPredicate ?? failure.predicate(1)}`;
}

/**
 * Detects a failed image prefetch. A stop-first update fetches its image before it stops any task.
 */
function imageAhead(scene: Scene, found: Case): Finding[] {
  const { state, observations } = scene;
  const { key, service } = found;
  for (const { task, status, isHeard } of found.sightings) {
    if (task.revision === service.revision || !isHeard || !templateOf(state, task)) continue;
    const wanted = imagesAhead(state, task, status);
    const missing = observations.reports
      .get(task.nodeId)
      ?.images?.find(({ image, isThere, failures }) => {
        return !isThere && failures > 0 && wanted.includes(image);
      });
    if (missing === undefined) continue;
    const node = nodeName(state, task.nodeId);
    const { message = "", details = {} } = missing;
    const failure = describeOnce(
      scene,
      { reason: "image_unavailable", message, details },
      undefined,
      node,
    );
    return [
      {
        ...ofService(key, "image_unavailable", "ahead"),
        severity: "warning",
        tasks: 0,
        sinceMs: service.updatedAtMs,
        cause: `${rolloutName(service)} cannot start on ${node}: ${failure.startError}.`,
        remedy: failure.remedy,
        actions: [...lookingAt(found, failure), ...wayBack(scene, found)],
      },
    ];
  }
  return [];
}

function failedRun(scene: Scene, { key, service }: Case): Finding[] {
  const run = service.runs?.findLast(({ state }) => state === "succeeded" || state === "failed");
  // The client of a one-off command gets the result directly.
  if (run?.state !== "failed" || service.spec.removedAtEnd) return [];
  if (!isJobMode(service.spec.mode) || !isAlike(service, run.revision, service.revision)) return [];
  const reported = decodeStoredFailure(run.message);
  const failure = reported && describeOnce(scene, reported, service.spec.template);
  const cause = failure ? `its last attempt ${failure.predicate(1)}` : clause(run.message);
  const hasNoOutput = failure?.startError !== undefined;
  return [
    {
      ...ofService(key, "job_failed"),
      severity: "broken",
      tasks: 0,
      sinceMs: run.endedAtMs,
      cause: `Run ${run.number} of the job failed: ${cause}.`,
      remedy: "Fix the cause, and run the job again.",
      actions: [
        hasNoOutput ? why(key) : logs(key),
        typed("Run again", `skein job run ${key}`, key),
      ],
    },
  ];
}

function lookingAt({ key }: Case, failure: Failure | undefined): readonly Action[] {
  const hasRun = failure === undefined || haveRun.has(failure.reason);
  return [why(key), ...(hasRun ? [logs(key)] : []), ...(failure?.actions ?? [])];
}

function newTasks(count: number): string {
  return count === 1 ? "its new task" : `${count} of its new tasks`;
}
