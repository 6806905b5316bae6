// Drives releases: reports each member that is done, and ends a release at its first failure.
// See docs/design/scheduling.md#releases.

import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import type { ReleaseException } from "../../model/reasons/release-codes.ts";
import { isJobMode, runsOncePerRevision } from "../../model/spec/service-queries.ts";
import { isCompletedReplica, listCompletedSlots } from "../../model/state/finished-work.ts";
import {
  activeRolloutSpec,
  imagesOf,
  type Service,
  serviceKeyOf,
} from "../../model/state/index.ts";
import { isWithheld } from "../../model/state/migrations.ts";
import { hasSwitchedTraffic } from "../../model/state/network/traffic.ts";
import { keepsNewData } from "../../model/state/releases/database-revision.ts";
import { listWrittenStorage } from "../../model/state/releases/orphans.ts";
import {
  isAtRelease,
  isOpen,
  isUpdate,
  type Membership,
} from "../../model/state/releases/release.ts";
import type { ReleaseFailure } from "../../model/state/releases/release-commands.ts";
import type { Release, ReleaseMember } from "../../model/state/releases/release-record.ts";
import { isFailing as isReleaseFailing } from "../../model/state/restore-points/progress.ts";
import { listStorePeers, selectRelatedPeers } from "../../model/state/volumes/store-members.ts";
import { findAwaitedMember } from "../../model/state/volumes/store-turns.ts";
import { findUnmetDependency } from "../dependencies.ts";
import { desiredTaskCount } from "../eligible-nodes.ts";
import { isFailing, isSkippedByRollout } from "../failures.ts";
import { hasFailedPrefetch } from "../image-prefetch.ts";
import type { PlanDraft } from "../plan-draft.ts";
import { isUpToDate } from "../scheduler-view.ts";
import { memberFactsOf } from "../store-turns.ts";
import { isDataRefused } from "./await-data-check.ts";
import {
  findAwaitedSave,
  hasRunOnPresentData,
  holdWhileFailing,
  isDataSettled,
  lacksRestorePoint,
  mayReturnData,
} from "./release-data.ts";
import { findRollbackObstacle, mayHaveRun } from "./rollback-obstacle.ts";

/** A new service often exits until the others that started with it are ready. */
const firstStartGraceMs = 30_000;

/**
 * Reports a member of an open release that is done or has failed. The failures of an update come
 * from `evaluateRollout` instead. Returns whether the release goes back, or is about to.
 */
export function evaluateMember(draft: PlanDraft, key: ServiceKey, service: Service): boolean {
  const membership = draft.view.membership(key);
  if (membership === undefined) return false;
  const { release, member } = membership;
  if (!isOpen(release) || member.isDone) return false;
  if (isReleaseFailing(release)) return followFailure(draft, service, membership);
  // Stopping the service that has failed, as a restore of its data does, is no recovery.
  const isStoppedFailure = release.failedService === member.name && service.spec.isStopped;
  if (isStoppedFailure && isAtRelease(service, member)) return false;
  if (isDone(draft, service, member)) {
    // The new version of an idle service or a schedule may start at any time from now.
    if (!findAwaitedSave(draft, service, { service: key, slot: 1 }, "start"))
      draft.finishMember(key);
    return false;
  }
  if (release.outcome !== "active") return false;
  const hasOwnFailure =
    lacksRestorePoint(release, member.name) || hasFailed(draft, service, membership);
  if (!hasOwnFailure && !followsFailedRun(service, release)) return false;
  if (awaitsData(draft, service, membership)) return true;
  const failure = planFailure(draft, service, membership);
  const goesBack = failure.revert.length > 0;
  if (hasOwnFailure || goesBack) draft.failRelease(failure);
  return goesBack;
}

/** Defers a failure if the data could go back with the whole release. Returns whether it did. */
function awaitsData(draft: PlanDraft, failed: Service, membership: Membership): boolean {
  const { release } = membership;
  if (isReleaseFailing(release)) return !isDataSettled(draft, failed.spec.namespace, release);
  if (!mayReturnData(release)) return false;
  const { revert, exceptions } = planFailure(draft, failed, membership, { assumesReturn: true });
  const names = [failed.spec.name, ...(release.data?.services ?? [])];
  if (exceptions.length > 0 || !new Set(names).isSubsetOf(new Set(revert))) return false;
  draft.reportData(serviceKeyOf(failed.spec), "failed");
  return true;
}

/** Holds a member of a release whose failure was deferred, and then lets that take its course. */
function followFailure(draft: PlanDraft, service: Service, { release, member }: Membership) {
  const { namespace } = service.spec;
  const { services = [], failedService = member.name } = release.data ?? {};
  if (!isDataSettled(draft, namespace, release)) {
    const isHeld = services.includes(member.name) && isAtRelease(service, member);
    if (isHeld) holdWhileFailing(draft, serviceKeyOf(service.spec), service);
    return isHeld;
  }
  // The service that failed may have been removed since.
  const failed = draft.view.service(serviceKey(namespace, failedService)) ?? service;
  const key = serviceKeyOf(failed.spec);
  const own = { release, member: draft.view.membership(key)?.member ?? member };
  if (failed === service && !isJobMode(failed.spec.mode) && mayFailRelease(draft, failed, own))
    failRollout(draft, key, failed);
  else draft.failRelease(planFailure(draft, failed, own));
  return true;
}

/** Whether a migration was deployed without knowing that its run before would fail. */
function followsFailedRun(job: Service, { awaits = [] }: Release): boolean {
  const awaited = awaits.find((each) => each.job === job.spec.name);
  const last = job.runs?.at(-1);
  return last?.state === "failed" && last.number === awaited?.run;
}

/** Ends a rollout whose new tasks have failed, together with its release. */
export function failRollout(draft: PlanDraft, key: ServiceKey, service: Service): void {
  const membership = draft.view.membership(key);
  if (membership && mayFailRelease(draft, service, membership)) {
    if (awaitsData(draft, service, membership)) return;
    const failure = planFailure(draft, service, membership);
    draft.failRelease(failure);
    if (failure.revert.includes(service.spec.name)) return;
    // The earlier revisions of a new service belong to releases that did not succeed.
    if (membership.member.previous === undefined) {
      draft.setRollout(key, "paused");
      return;
    }
  }
  // Never roll back a rollback, which would loop.
  const canRollBack =
    service.rollout === "normal" && findRollbackObstacle(draft, service) === undefined;
  draft.setRollout(key, canRollBack ? "rolled_back" : "paused");
}

/** A blue-green update can still fail after its release, for as long as it keeps the old tasks. */
function mayFailRelease(draft: PlanDraft, service: Service, { release, member }: Membership) {
  if (!isAtRelease(service, member) || member.previous === member.revision) return false;
  if (service.spec.awaitsRemoval) return false;
  if (release.outcome !== "succeeded") return release.outcome === "active";
  return (
    activeRolloutSpec(service).strategy?.kind === "blue-green" &&
    draft.runningTasks(serviceKeyOf(service.spec)).some((task) => task.revision < member.revision)
  );
}

function isDone(draft: PlanDraft, service: Service, member: ReleaseMember): boolean {
  const { view } = draft;
  const { spec } = service;
  const key = serviceKeyOf(spec);
  if (runsOncePerRevision(spec)) {
    const outcome = findLastRun(service)?.state;
    return isWithheld(service) || outcome === "succeeded" || outcome === "skipped";
  }
  if (spec.isStopped || !isAtRelease(service, member)) return true;
  if (isJobMode(spec.mode)) return findUnmetDependency(draft, key, service) === undefined;
  if (service.rollout === "paused" || !hasSwitchedTraffic(service)) return false;
  const { monitorMs, strategy } = activeRolloutSpec(service);
  const isGlobal = spec.mode.kind === "global";
  const served = new Set<unknown>(listCompletedSlots(service));
  for (const task of draft.runningTasks(key)) {
    if (!view.isAlive(task.nodeId) && (isGlobal || !isCompletedReplica(task))) continue;
    if (!isUpToDate(service, task.revision)) {
      if (strategy?.kind === "blue-green") continue;
      return false;
    }
    const sinceMs = view.readySinceMs(task);
    const hasCompleted = view.hasCompleted(task);
    if (sinceMs !== undefined && !hasCompleted) draft.wakeAt(sinceMs + monitorMs);
    const isStable = view.hasBeenReadyFor(task, hasCompleted ? 0 : monitorMs);
    if (isStable || isSkippedByRollout(view, service, task))
      served.add(isGlobal ? task.nodeId : task.slot);
  }
  const total = desiredTaskCount(view, service, { isAliveOnly: true });
  const tolerated = Math.floor(total * activeRolloutSpec(service).maxFailureRatio);
  const failing = tolerated === 0 ? 0 : countFailingSlots(draft, service, 0);
  return served.size + (failing <= tolerated ? failing : 0) >= total;
}

function findLastRun({ runs = [], revision }: Service) {
  return runs.findLast((run) => run.revision === revision);
}

function hasFailed(draft: PlanDraft, service: Service, membership: Membership): boolean {
  const { spec } = service;
  if (isJobMode(spec.mode)) return !spec.schedule && findLastRun(service)?.state === "failed";
  if (service.rollout === "paused") return service.pauseCause === "failed";
  const { failureAction, maxFailureRatio } = activeRolloutSpec(service);
  const tasks = draft.tasksOf(serviceKeyOf(spec));
  const continues = failureAction === "continue";
  if (!continues && tasks.some((task) => !isUpToDate(service, task.revision))) return false;
  // A task that a check before its stop keeps running has no successor that could fail.
  const held = tasks.filter(
    (task) => hasFailedPrefetch(draft.view, task) || isDataRefused(draft.view, task),
  );
  const failing = held.length + countFailingSlots(draft, service, firstStartGraceMs);
  if (failing / Math.max(1, desiredTaskCount(draft.view, service)) <= maxFailureRatio) return false;
  return (
    !continues ||
    areOthersDone(draft, service, membership) ||
    holdsBackOthers(draft, service, membership.release)
  );
}

/** Whether a member cannot begin without this one, as its dependent or in the same store. */
function holdsBackOthers(draft: PlanDraft, { spec }: Service, { members }: Release): boolean {
  return members.some((member) => {
    const key = serviceKey(spec.namespace, member.name);
    const other = draft.view.service(key);
    if (other === undefined || member.isDone || hasBegun(draft, key, member)) return false;
    if (findUnmetDependency(draft, key, other)?.details["dependency"] === spec.name) return true;
    return draft.runningTasks(key).some((task) => {
      const wait = findAwaitedMember(memberFactsOf(draft), task, { nextRevision: other.revision });
      return wait?.member.spec === spec && wait.reason !== "awaiting_member";
    });
  });
}

/** An old task that is stopped for its successor is a beginning too, but has changed no data. */
function hasBegun({ view }: PlanDraft, key: ServiceKey, member: ReleaseMember): boolean {
  const { isDone = false, previous = 0 } = member;
  return isDone || view.committedTasks(key).some(({ revision }) => revision > previous);
}

/** Whether only members with `failure_action: continue` are unfinished. */
function areOthersDone({ view }: PlanDraft, { spec }: Service, { release }: Membership): boolean {
  return release.members.every(({ name, isDone }) => {
    const other = isDone ? undefined : view.service(serviceKey(spec.namespace, name));
    return other === undefined || activeRolloutSpec(other).failureAction === "continue";
  });
}

/** Counts the slots that do not serve, and that have a failing task older than `graceMs`. */
function countFailingSlots(draft: PlanDraft, service: Service, graceMs: number): number {
  const { view } = draft;
  const { mode, template } = service.spec;
  const tasks = draft
    .tasksOf(serviceKeyOf(service.spec))
    .filter((task) => task.revision === service.revision && task.held === undefined);
  const slots = Map.groupBy(tasks, (task) => (mode.kind === "global" ? task.nodeId : task.slot));
  const waitMs = template.restart.condition === "none" ? 0 : graceMs;
  let count = 0;
  for (const slot of slots.values()) {
    const failing = slot.filter((task) => isFailing(view, service, task));
    if (failing.length === 0) continue;
    if (slot.some((task) => task.desired === "running" && view.isReady(task))) continue;
    const hasGivenUp = failing.some(({ result }) => result !== undefined);
    const dueAtMs =
      Math.min(...failing.map(({ createdAtMs }) => createdAtMs)) + (hasGivenUp ? 0 : waitMs);
    draft.wakeAt(dueAtMs);
    if (view.hasPassed(dueAtMs)) count += 1;
  }
  return count;
}

type Candidate = {
  readonly service: Service;
  readonly member: ReleaseMember;
  readonly obstacle: ReleaseException | undefined;
};

/** Chooses the members that go back. None do in a first deploy, which has nothing to go back to. */
function planFailure(
  draft: PlanDraft,
  failed: Service,
  { release }: Membership,
  { assumesReturn = false } = {},
): ReleaseFailure {
  const { namespace } = failed.spec;
  const changed: Candidate[] = [];
  for (const member of release.cause === "rollback" ? [] : release.members) {
    const key = serviceKey(namespace, member.name);
    const service = draft.view.service(key);
    const isTakenOver = draft.view.membership(key)?.release !== release;
    const isChanged = member.previous !== member.revision || member.previousSettings !== undefined;
    if (service === undefined || isTakenOver || !isChanged) continue;
    const isReturned = assumesReturn && release.data?.services.includes(member.name);
    const hasRun = isReturned ? false : hasRunOnPresentData(release, member.name);
    const evidence = { hasRun, mayNotHaveBegun: service !== failed && !hasRun };
    const obstacle = findException(draft, service, { release, member }, evidence);
    changed.push({ service, member, obstacle });
  }
  const unproven = changed.filter(({ member, obstacle }) => obstacle && !member.isDone);
  const revert: string[] = [];
  const exceptions: { readonly name: string; readonly reason: ReleaseException }[] = [];
  let hasOldSide = release.hasOldSide === true;
  for (const candidate of changed) {
    const { service, member, obstacle } = candidate;
    const reason = obstacle ?? (isNeededByStore(draft, candidate, unproven) ? "store" : undefined);
    if (reason !== undefined) exceptions.push({ name: member.name, reason });
    else revert.push(member.name);
    hasOldSide ||= !reason && isUpdate(member) && !runsOncePerRevision(service.spec);
  }
  const continues = activeRolloutSpec(failed).failureAction === "continue";
  const goesBack = hasOldSide && (!continues || holdsBackOthers(draft, failed, release));
  const service = serviceKeyOf(failed.spec);
  const own = exceptions.filter(({ name }) => name === failed.spec.name);
  return {
    service,
    release: release.number,
    revert: goesBack ? revert : [],
    exceptions: goesBack ? exceptions : own,
  };
}

/**
 * Whether a member serves with the new version, beside a peer that stays on it and may never serve.
 * Its turn to go back would then not come. A store of two has no majority to protect.
 */
function isNeededByStore(
  draft: PlanDraft,
  { service, member }: Candidate,
  unproven: readonly Candidate[],
): boolean {
  if (unproven.length === 0) return false;
  const key = serviceKeyOf(service.spec);
  const tasks = draft
    .runningTasks(key)
    .filter(({ revision }) => revision > (member.previous ?? Infinity));
  if (!tasks.some((task) => draft.view.isReady(task))) return false;
  const all = listStorePeers(draft.view.state, key);
  const peers = selectRelatedPeers(service, all).map(({ spec }) => spec.name);
  return peers.length > 1 && unproven.some((each) => peers.includes(each.member.name));
}

/** Why a member stays on the new side. One that has not begun never does, unless it has failed. */
function findException(
  draft: PlanDraft,
  service: Service,
  { release, member }: Membership,
  {
    hasRun,
    mayNotHaveBegun,
  }: { readonly hasRun: boolean | undefined; readonly mayNotHaveBegun: boolean },
): ReleaseException | undefined {
  if (!isAtRelease(service, member)) return "changed";
  if (isJobMode(service.spec.mode) || member.previous === member.revision) return undefined;
  if (mayNotHaveBegun && !hasBegun(draft, serviceKeyOf(service.spec), member)) return undefined;
  const obstacle = findRollbackObstacle(draft, service, member, hasRun);
  if (obstacle !== undefined || hasRun === false) return obstacle;
  return hasUpgradedOrphan(draft, service, release) ? "database" : undefined;
}

/** Whether a database has run a new image on the data of one that it replaces under another name. */
function hasUpgradedOrphan({ view }: PlanDraft, { spec }: Service, { members }: Release): boolean {
  if (!keepsNewData(spec)) return false;
  const tasks = view.committedTasks(serviceKeyOf(spec));
  if (!tasks.some((task) => mayHaveRun(task, view.status(task)))) return false;
  return members.some(({ name, settings }) => {
    const orphan = settings?.awaitsRemoval && view.service(serviceKey(spec.namespace, name))?.spec;
    if (!orphan || imagesOf(spec.template).isSubsetOf(imagesOf(orphan.template))) return false;
    return !listWrittenStorage(view.state, spec).isDisjointFrom(
      listWrittenStorage(view.state, orphan),
    );
  });
}
