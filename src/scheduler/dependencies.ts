import { type ServiceKey, serviceKey } from "../lib/index.ts";
import { conditionTexts } from "../model/reasons/codes.ts";
import { type DependencySpec, isJobMode, isSwitchedOff } from "../model/spec/index.ts";
import { isHalted, runsOncePerRevision } from "../model/spec/service-queries.ts";
import { findRestoreOfService } from "../model/state/backups/restores.ts";
import { isCompletedReplica, listCompletedSlots } from "../model/state/finished-work.ts";
import {
  isScaledToZero,
  type JobRun,
  type Service,
  serviceKeyOf,
  type Task,
} from "../model/state/index.ts";
import {
  findDeployedRevision,
  findRequiredJobRevision,
  hasSucceededSince,
  isWithheld,
} from "../model/state/migrations.ts";
import { isInScope } from "../model/state/releases/migration-order.ts";
import { isAtRelease, isOpen } from "../model/state/releases/release.ts";
import type { Release } from "../model/state/releases/release-record.ts";
import { stopCodeOf } from "../model/state/stored-reasons.ts";
import type { UnmetDependency } from "./explain/pending.ts";
import { isUnderWay } from "./jobs/running-migration.ts";
import type { PlanDraft } from "./plan-draft.ts";
import { hasServedBeforeIdle } from "./scale-to-zero.ts";
import { isUpToDate } from "./scheduler-view.ts";
import { isAwaitedByPeer } from "./store-turns.ts";

/**
 * Returns what blocks the first start of a service's newest revision, if anything: a `depends_on`
 * condition, or a migration of its release. Once the revision has had a task, nothing blocks it
 * until a deploy runs it again.
 */
export function findUnmetDependency(
  draft: PlanDraft,
  key: ServiceKey,
  service: Service,
): UnmetDependency | undefined {
  const { dependsOn = [] } = service.spec;
  const release = findUnfinishedRelease(draft, service);
  const runs = release ? (release.awaits ?? []) : listRunsOfUndoneRelease(draft, service);
  if (dependsOn.length + runs.length === 0 && release === undefined) return undefined;
  const isStarted = draft.hasTask(key, (task) => isOfCurrentStart(service, task));
  if (isStarted || hasServedBeforeIdle(service)) return undefined;
  const earlier = findEarlierMigration(draft, service, runs);
  if (earlier !== undefined) return earlier;
  const implied = release ? listImpliedMigrations(service, release) : [];
  for (const each of [...dependsOn, ...listIndirectJobs(draft, service), ...implied]) {
    const unmet = checkDependency(draft, service, each);
    if (unmet === undefined) continue;
    if (!isAwaitedByPeer(draft, key, dependencyKey(service, each))) return unmet;
  }
  return undefined;
}

function isOfCurrentStart(service: Service, task: Task): boolean {
  if (!isCurrentRevision(service, task) || stopCodeOf(task) === "runs_again") return false;
  return !runsOncePerRevision(service.spec) || task.run === newestRun(service)?.number;
}

/** The open release in which a service has yet to do its part. */
function findUnfinishedRelease({ view }: PlanDraft, service: Service): Release | undefined {
  const { release, member } = view.membership(serviceKeyOf(service.spec)) ?? {};
  if (release === undefined || member === undefined || !isOpen(release)) return undefined;
  // An orphan counts as done, but must not begin an update before its migration.
  const isUnfinished = !member.isDone || service.spec.awaitsRemoval;
  return isUnfinished && isAtRelease(service, member) ? release : undefined;
}

/** The active runs of the migrations with which a service has gone back. */
function listRunsOfUndoneRelease({ view }: PlanDraft, { spec, revisions }: Service) {
  if (revisions?.at(-1)?.cause !== "failed") return [];
  const release = view.membership(serviceKeyOf(spec))?.release;
  return release?.outcome === "rolled_back" ? listRunsOfRelease(view, spec.namespace, release) : [];
}

function listRunsOfRelease(view: PlanDraft["view"], namespace: string, release: Release) {
  const runs = [...(release.awaits ?? [])];
  for (const { name: job, precedes } of release.members) {
    const last = precedes && view.service(serviceKey(namespace, job))?.runs?.at(-1);
    if (last?.state === "active") runs.push({ job, run: last.number });
  }
  return runs;
}

/** Whether a service that its release has stopped must serve on, as a running migration may use it. */
export function isStopDeferred(draft: PlanDraft, service: Service): boolean {
  const { spec } = service;
  const { release, member } = draft.view.membership(serviceKeyOf(spec)) ?? {};
  if (release === undefined || !member?.isStopped) return false;
  const runs = listRunsOfRelease(draft.view, spec.namespace, release);
  return findEarlierMigration(draft, service, runs) !== undefined;
}

/**
 * The unfinished migrations of a release that are for the service's image. An orphan waits for all,
 * since it may have the image of a superseded one.
 */
function listImpliedMigrations({ spec }: Service, release: Release): readonly DependencySpec[] {
  const migrations = migrationsByRelease.getOrInsertComputed(release, () =>
    release.members.filter(({ precedes, isDone }) => precedes && !isDone),
  );
  return migrations
    .filter(({ precedes }) => precedes && (spec.awaitsRemoval || isInScope(precedes, spec)))
    .map(({ name }) => ({
      service: name,
      condition: "completed",
      isRequired: true,
      restart: false,
    }));
}

const migrationsByRelease = new WeakMap<Release, Release["members"]>();

/**
 * A release waits for the migrations that were running when it began, or it could restart their
 * database. A service that does not serve has nothing to lose, and may be what they wait for.
 */
function findEarlierMigration(
  draft: PlanDraft,
  { spec }: Service,
  awaits: NonNullable<Release["awaits"]>,
): UnmetDependency | undefined {
  if (awaits.length === 0) return undefined;
  const serves = (task: Task) => task.desired === "running" && draft.view.isReady(task);
  if (!isJobMode(spec.mode) && !draft.allTasksOf(serviceKeyOf(spec)).some(serves)) return undefined;
  for (const { job: name, run: number } of awaits) {
    const key = serviceKey(spec.namespace, name);
    const job = draft.view.service(key);
    const run = job?.runs?.find((each) => each.number === number);
    if (job && run && isUnderWay(draft, key, job, run)) return describeEarlierMigration(job, run);
  }
  return undefined;
}

export function describeEarlierMigration({ spec }: Service, { number }: JobRun): UnmetDependency {
  return {
    text: `the migration ${spec.name} of an earlier deploy to end (run ${number})`,
    details: { dependency: spec.name, condition: "completed", earlierRun: number },
  };
}

/**
 * Lists the jobs that the jobs of a service wait for in turn. An unchanged job does not run again,
 * so its earlier success says nothing about a changed job before it.
 */
function listIndirectJobs(draft: PlanDraft, service: Service): readonly DependencySpec[] {
  const isJob = ({ condition }: DependencySpec) => condition === "completed";
  const direct = service.spec.dependsOn?.filter(isJob) ?? [];
  const found = new Map(direct.map((each) => [each.service, each]));
  // The loop also visits the entries that it adds.
  for (const each of found.values()) {
    const job = draft.view.service(dependencyKey(service, each));
    if (job === undefined || isSwitchedOff(job.spec)) continue;
    for (const next of job.spec.dependsOn?.filter(isJob) ?? []) {
      // A job that was removed after it had run does not hold back indirect dependents.
      if (!found.has(next.service)) found.set(next.service, { ...next, isRequired: false });
    }
  }
  return [...found.values()].slice(direct.length);
}

/**
 * Returns the log index of the latest update among the ready `restart: true` dependencies, or 0.
 * Older tasks must be replaced.
 */
export function dependencyRestartIndex(draft: PlanDraft, service: Service): number {
  const bound = (service.spec.dependsOn ?? []).filter(({ restart }) => restart);
  const indexes = bound.map((each) => {
    const other = draft.view.service(dependencyKey(service, each));
    const updatedAtIndex = other === undefined ? 0 : findLastUpdateIndex(other);
    return checkDependency(draft, service, each) === undefined ? updatedAtIndex : 0;
  });
  return Math.max(0, ...indexes);
}

/** A revision that went back before it began has restarted nothing, and neither has its rollback. */
function findLastUpdateIndex({ revisions = [] }: Service): number {
  const isVoid = (position: number) =>
    revisions[position]?.skipsRun ||
    revisions[position]?.isRerun ||
    revisions[position]?.hasNotRun ||
    (revisions[position]?.cause === "failed" && revisions[position - 1]?.hasNotRun);
  return revisions.findLast((_record, position) => !isVoid(position))?.index ?? 0;
}

function dependencyKey({ spec }: Service, { service }: DependencySpec): ServiceKey {
  return serviceKey(spec.namespace, service);
}

function checkDependency(
  draft: PlanDraft,
  service: Service,
  dependency: DependencySpec,
): UnmetDependency | undefined {
  const key = dependencyKey(service, dependency);
  const other = draft.view.service(key);
  const { service: name, condition } = dependency;
  const unmet = (progress: string, details: UnmetDependency["details"] = {}) => ({
    text: `${name} ${conditionTexts[condition]}${progress}`,
    details: { dependency: name, condition, ...details },
  });
  if (other === undefined) {
    return dependency.isRequired ? unmet(", but that service does not exist") : undefined;
  }
  if (isSwitchedOff(other.spec)) return undefined;
  // A database is healthy before its dump is loaded.
  const restore = findRestoreOfService(draft.view.stateFor(key), key);
  const isLoading = restore?.phase === "starting" || restore?.upgrade !== undefined;
  if (isLoading && isJobMode(service.spec.mode)) return unmet(": it is being restored");
  const { release, member } = draft.view.membership(key) ?? {};
  // `depends_on` is no part of a template, so it still names what only the newer side has.
  if (member?.isStopped && isHalted(other.spec) && isRedeployed(service)) return undefined;
  const isSameRelease = release !== undefined && release === findUnfinishedRelease(draft, service);
  if (isSameRelease && member && !isJobMode(other.spec.mode) && !isAtRelease(other, member))
    return unmet(
      `: it was rolled back, but this version was deployed with its revision ${member.revision}`,
    );
  const run = newestRun(other);
  if (dependency.condition === "completed") {
    if (run?.state === "active") return unmet(` (run ${run.number})`);
    const required = findRequiredJobRevision(service, other);
    const hasMigrated = required === undefined || hasSucceededSince(other, required);
    if (run === undefined && isWithheld(other)) {
      const earlier = other.runs?.find(({ state }) => state === "active");
      if (earlier !== undefined) return describeEarlierMigration(other, earlier);
      const restored = other.revisions?.at(-1)?.source ?? 0;
      if (hasMigrated || required <= findDeployedRevision(other, restored)) return undefined;
    }
    if (run?.state === "succeeded" || (run === undefined && isWithheld(other))) {
      // The success of an older migration has not prepared the data for this version.
      if (hasMigrated || !isRedeployed(other)) return undefined;
      return unmet(
        `: it was rolled back, but this version was deployed with its revision ${required}, which has not succeeded`,
      );
    }
    // The failure of a later migration does not keep an earlier version from starting again.
    const hasFailed = run !== undefined || waitsForFailedJob(draft, other);
    if (hasFailed && hasMigrated && isRedeployed(service)) return undefined;
    if (run === undefined) return unmet("");
    return unmet(
      `: ${describeRunEnd(run)}`,
      run.state === "failed" ? { failedRun: run.number } : {},
    );
  }
  if (run?.state === "succeeded" || isWithheld(other)) return undefined;
  // The dependency stays on a version that has failed, so waiting for it would keep this service
  // from going back. With `continue`, nothing would ever mark it as failed.
  const mayFailUnmarked = !member?.isDone && other.spec.update.failureAction === "continue";
  const staysFailed =
    member?.exception !== undefined && (release?.failedService === name || mayFailUnmarked);
  if (isGoingBack(service) && (staysFailed || other.pauseCause === "failed")) return undefined;
  // It has served before, and the first connection wakes it.
  if (isScaledToZero(other)) return undefined;
  if (listCompletedSlots(other).length > 0) return undefined;
  const tasks = draft
    .allTasksOf(key)
    .filter((task) => task.desired === "running" && isUpToDate(other, task.revision));
  const isMet = tasks.some((task) =>
    dependency.condition === "healthy" ? draft.view.isReady(task) : hasStarted(draft, task),
  );
  return isMet ? undefined : unmet(formatProgress(draft, tasks));
}

function waitsForFailedJob(draft: PlanDraft, job: Service): boolean {
  return [...(job.spec.dependsOn ?? []), ...listIndirectJobs(draft, job)].some((each) => {
    const other = draft.view.service(dependencyKey(job, each));
    return other !== undefined && newestRun(other)?.state === "failed";
  });
}

function isGoingBack({ revisions }: Service): boolean {
  return revisions?.at(-1)?.source !== undefined;
}

/** Whether the current revision is a rollback or a restart. */
function isRedeployed(service: Service): boolean {
  return findDeployedRevision(service, service.revision) !== service.revision;
}

/** The latest run of the job's current revision. An older revision's success does not count. */
function newestRun(service: Service): JobRun | undefined {
  if (!isJobMode(service.spec.mode)) return undefined;
  return service.runs?.findLast((run) => isCurrentRevision(service, run));
}

/**
 * Whether a run or task belongs to the current revision. An unscheduled job runs for every
 * revision, even an equivalent one.
 */
export function isCurrentRevision(service: Service, { revision }: JobRun | Task): boolean {
  const { mode, schedule } = service.spec;
  return isJobMode(mode) && schedule === undefined
    ? revision === service.revision
    : isUpToDate(service, revision);
}

function describeRunEnd({ number, state, message }: JobRun): string {
  return `its run ${number} ${state}${message === "" ? "" : ` (${message})`}`;
}

function hasStarted({ view }: PlanDraft, task: Task): boolean {
  if (isCompletedReplica(task)) return true;
  const phase = view.isAlive(task.nodeId) ? view.status(task)?.phase : undefined;
  return phase === "running" || phase === "completed";
}

/** Formats the progress of the dependency's first task, in parentheses. */
function formatProgress({ view }: PlanDraft, [task]: readonly Task[]): string {
  if (task === undefined) return "";
  if (!view.isAlive(task.nodeId)) return ` (the node of replica ${task.slot} is unreachable)`;
  const status = view.status(task);
  const state = status?.phase === "running" ? status.health : status?.phase;
  return ` (replica ${task.slot} is ${state ?? "pending"})`;
}
