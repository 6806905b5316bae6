// Maintains a service's revision history and applies rollbacks.

import { withEntry } from "../../../lib/persistent-map.ts";
import { withForcedImage } from "../../spec/database-server.ts";
import { isJobMode, oneOffOrigin, type ServiceSpec, type TaskTemplate } from "../../spec/index.ts";
import { isHalted } from "../../spec/service-queries.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import {
  type ClusterState,
  type RevisionRecord,
  type Service,
  serviceKeyOf,
} from "../cluster-state.ts";
import { checkAddresses } from "../network/check-addresses.ts";
import { noteReplacedTargets, withTargetsOf } from "../network/port-targets.ts";
import { holdTraffic } from "../network/traffic.ts";
import { checkQuotas } from "../quota.ts";
import { findRecordedSettings, restoreSpec } from "../releases/recorded-settings.ts";
import { withHalt } from "../releases/release.ts";
import { sameValue } from "../same-value.ts";
import { carryOverReplicas } from "../scaling.ts";
import { tasksOf } from "../task-indexes.ts";
import { withPresentProtection } from "../volumes/recorded-settings.ts";
import { dueAfterChange } from "./apply-jobs.ts";
import { checkExpectedVersion } from "./expected-versions.ts";

/** Number of newest templates to keep, and also the number of rollback targets to keep. */
export const keptRevisions = 5;
/** Length of the revision history. */
const maxRevisionRecords = 20;

/** Restores an older revision, with its settings, as a new revision. History is append-only. */
export function rollBackService(
  state: ClusterState,
  { service: key, revision, force, nowMs, expected }: CommandOf<"roll_back_service">,
): ApplyResult {
  const service = state.services.get(key);
  if (service === undefined)
    return rejected(state, "not_found", `Service ${key} not found. See: skein ls`);
  const conflict = checkExpectedVersion(state, key, expected);
  if (conflict !== undefined) return rejected(state, "conflict", conflict);
  if (service.spec.hook !== undefined) {
    const owner = `${service.spec.namespace}/${oneOffOrigin(service.spec)}`;
    const message = `${key} is a hook of ${owner}, and its earlier version would undo nothing. Roll back the service: skein rollback ${owner}`;
    return rejected(state, "invalid", message);
  }
  const target = revision ?? rollbackTargets(service)[0];
  const template = target === undefined ? undefined : service.templates.get(target);
  if (target === undefined || template === undefined) {
    const which = target === undefined ? "earlier revision" : `revision ${target}`;
    const summary =
      target === undefined && service.revision > 1
        ? `Nothing to roll back to: the earlier revisions of ${key} failed, never ran, or equal the current one.`
        : `Service ${key} has no ${which} to roll back to.`;
    const message = `${summary} See: skein history ${key}`;
    return rejected(state, "not_found", message);
  }
  if (sameValue(template, service.spec.template)) {
    return rejected(state, "conflict", `Revision ${target} is what ${key} runs already.`, {
      reason: "revision_current",
    });
  }
  const record = { index: state.index, atMs: nowMs, cause: "rollback", source: target } as const;
  const spec = findRevisionSpec(state, service, target);
  const restored = addRevision(markOutgoingRevision(state, service), template, record, spec);
  const next: Service = {
    ...restored,
    ...(force && { spec: withForcedImage(restored.spec) }),
    updatedAtMs: nowMs,
    rollout: "normal",
  };
  const services = withEntry(state.services, key, next);
  const taken = checkAddresses(state, services, [next.spec]);
  if (taken !== undefined) {
    const message = `${taken.message} Or roll back the whole project: skein rollback -n ${service.spec.namespace}`;
    return rejected(state, "port_taken", message);
  }
  const refusal = checkQuotas(state, services);
  if (refusal !== undefined) return rejected(state, "quota_exceeded", refusal);
  return accepted({ ...state, services });
}

/**
 * The spec that a rollback of one service to a retained revision gives it. The other services stay
 * as they are, so its dependencies do too.
 */
export function findRevisionSpec(
  state: ClusterState,
  service: Service,
  revision: number,
): ServiceSpec | undefined {
  const template = service.templates.get(revision);
  const recorded = findRecordedSettings(state, service, revision);
  if (template === undefined) return undefined;
  if (recorded === undefined || service.spec.awaitsRemoval)
    return { ...withTargetsOf(service, revision), template };
  const { dependsOn: _earlier, ...settings } = recorded;
  const { dependsOn } = service.spec;
  const spec = restoreSpec(
    state,
    service,
    { ...settings, ...(dependsOn && { dependsOn }) },
    template,
  );
  return withPresentProtection(service.spec, withHalt(spec, isHalted(service.spec)));
}

/** Returns the service with a new revision and its history record. `restored` replaces its spec. */
export function addRevision(
  service: Service,
  template: Service["spec"]["template"],
  record: Omit<RevisionRecord, "revision">,
  restored?: ServiceSpec,
): Service {
  const revision = service.revision + 1;
  const {
    pauseCause: _cause,
    resumedAtIndex: _resumed,
    forgivenRestarts: _forgiven,
    restartedAtRevision: _restarted,
    completedSlots: _completed,
    ...before
  } = service;
  const restart = record.cause === "restart" ? { restartedAtRevision: revision } : {};
  const { source, atMs = 0 } = record;
  const spec = restored ?? (source === undefined ? service.spec : withTargetsOf(service, source));
  const { rollback } = service.spec;
  const replaced = rollback && !sameValue(rollback, spec.rollback) && { rollback };
  const entry = { revision, ...record, ...replaced, ...noteReplacedTargets(service.spec, spec) };
  const next: Service = {
    ...before,
    ...restart,
    ...(restored && dueAfterChange(service, restored, atMs)),
    spec: { ...spec, template },
    revision,
    version: record.index,
    templates: withEntry(service.templates, revision, template),
    revisions: [...(service.revisions ?? []), entry].slice(-maxRevisionRecords),
  };
  return holdTraffic(service, carryOverReplicas(service, next));
}

/**
 * Marks the current revision as unfit for rollback, if it is, before a new one supersedes it. That
 * applies when only older tasks run, because it waited for a dependency or for capacity, and to a
 * job whose last run failed or that never ran.
 */
export function markOutgoingRevision(state: ClusterState, service: Service): Service {
  const { spec, templates, revisions = [] } = service;
  const last = revisions.at(-1);
  if (last === undefined) return service;
  // As in Kubernetes, a workload can return to any revision of its history.
  if (spec.update.pods !== undefined) return service;
  // A rollback restored this job without running it, so the revision must remain a rollback
  // target.
  if (last.skipsRun) return service;
  const neverRan = { ...service, revisions: revisions.with(-1, { ...last, hasNotRun: true }) };
  if (isJobMode(spec.mode)) {
    const isUnscheduled = spec.schedule === undefined;
    const run = service.runs?.findLast(({ revision }) => revision === service.revision);
    if (isUnscheduled && run === undefined) return neverRan;
    return setRevisionFailed(service, isUnscheduled && run?.state === "failed");
  }
  const tasks = tasksOf(state, serviceKeyOf(spec));
  if (tasks.length === 0 && hasWaitedSinceCreation(service)) return neverRan;
  const taskRevisions = new Set(tasks.map(({ revision }) => revision));
  const hasRun = [...taskRevisions].some((revision) =>
    sameValue(templates.get(revision), spec.template),
  );
  return hasRun || !tasks.some(({ desired }) => desired === "running") ? service : neverRan;
}

/**
 * Whether a service without tasks has waited for its dependencies since creation, and was not
 * stopped or scaled.
 */
function hasWaitedSinceCreation({ spec, version, revisions = [] }: Service): boolean {
  const { mode, dependsOn = [], isStopped, autoscale } = spec;
  const mayBeIdle = isStopped || autoscale || (mode.kind === "replicated" && mode.replicas === 0);
  return (
    !mayBeIdle &&
    dependsOn.length > 0 &&
    version === revisions.at(-1)?.index &&
    revisions.slice(0, -1).every(({ hasNotRun }) => hasNotRun)
  );
}

/** Returns the revisions whose templates are kept even if no task uses them. */
export function retainedRevisions(service: Service): readonly number[] {
  const { pods } = service.spec.update;
  if (pods !== undefined) {
    const { revision, completedRevision = 1, pausedAtRevision = revision } = service;
    const limit = Math.min(pods.historyLimit ?? keptRevisions, maxRevisionRecords);
    const history = rollbackTargets(service).slice(0, limit);
    return [revision, completedRevision, pausedAtRevision, ...history];
  }
  // Fast path: nothing is dropped, so no templates need comparing.
  if (service.templates.size <= keptRevisions) return [...service.templates.keys()];
  const newest = [...service.templates.keys()].sort((a, b) => b - a).slice(0, keptRevisions);
  return [...newest, ...rollbackTargets(service).slice(0, keptRevisions)];
}

/**
 * Returns the rollback targets, newest first: revisions that did not fail, and whose templates
 * differ from the current one and from each other.
 */
export function rollbackTargets(service: Service): readonly number[] {
  const cached = targetCache.get(service);
  if (cached !== undefined) return cached;
  const distinct = [service.spec.template];
  const found: number[] = [];
  for (const [number, template] of templatesBefore(service)) {
    if (distinct.some((each) => sameValue(each, template))) continue;
    distinct.push(template);
    found.push(number);
  }
  targetCache.set(service, found);
  return found;
}

/**
 * Returns the templates of earlier revisions, newest first, excluding those that failed or never
 * ran.
 */
export function templatesBefore({
  revision,
  templates,
  revisions = [],
}: Service): readonly (readonly [number, TaskTemplate])[] {
  const skipped = new Set(
    revisions
      // A new job that went back with its project had no template to restore.
      .filter((each) => each.hasFailed || each.hasNotRun || (each.skipsRun && !each.source))
      .map((each) => each.revision),
  );
  return [...templates]
    .filter(([number]) => number < revision && !skipped.has(number))
    .sort(([a], [b]) => b - a);
}

/** Sets or clears the failed mark on the current revision. */
export function setRevisionFailed(service: Service, hasFailed: boolean): Service {
  const last = service.revisions?.at(-1);
  if (last === undefined || (last.hasFailed ?? false) === hasFailed) return service;
  const { hasFailed: _before, ...record } = last;
  const revisions = [
    ...(service.revisions?.slice(0, -1) ?? []),
    hasFailed ? { ...record, hasFailed } : record,
  ];
  return { ...service, revisions };
}

/**
 * Memoizes {@link rollbackTargets}, so that templates are compared once per version of a service.
 */
const targetCache = new WeakMap<Service, readonly number[]>();
