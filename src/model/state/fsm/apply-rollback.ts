// Maintains a service's revision history and applies rollbacks.

import { isJobMode, type TaskTemplate } from "../../spec/index.ts";
import { type Applied, accepted, type CommandOf, rejected, withEntry } from "../applied.ts";
import {
  type ClusterState,
  keyOf,
  type RevisionRecord,
  type Service,
  tasksOf,
} from "../cluster-state.ts";
import { withTrafficHeld } from "../network/traffic.ts";
import { quotaRefusal } from "../quota.ts";
import { sameValue } from "../same-value.ts";
import { withReplicasKept } from "../scaling.ts";
import { unexpectedChange } from "./expected-versions.ts";
import { rulesOf, unrunFirstRules, unrunRules } from "./rules.ts";

/** Number of newest templates to keep, and also the number of rollback targets to keep. */
const keptRevisions = 5;
/** Length of the revision history. */
const maxRevisionRecords = 20;

/** Restores an older revision's template as a new revision. History is append-only. */
export function rollBackService(
  state: ClusterState,
  { service: key, revision, nowMs, expected }: CommandOf<"roll_back_service">,
): Applied {
  const service = state.services.get(key);
  if (service === undefined)
    return rejected(state, "not_found", `Service ${key} not found. See: skein ls`);
  const changed = unexpectedChange(state, key, expected);
  if (changed !== undefined) return rejected(state, "conflict", changed);
  const wanted = revision ?? earlierRevisions(service)[0];
  const template = wanted === undefined ? undefined : service.templates.get(wanted);
  if (wanted === undefined || template === undefined) {
    const which = wanted === undefined ? "earlier revision" : `revision ${wanted}`;
    const what =
      wanted === undefined && service.revision > 1
        ? `Nothing to roll back to: the earlier revisions of ${key} failed, never ran, or equal the current one.`
        : `Service ${key} has no ${which} to roll back to.`;
    const message = `${what} See: skein history ${key}`;
    return rejected(state, "not_found", message);
  }
  if (sameValue(template, service.spec.template)) {
    return rejected(state, "conflict", `Revision ${wanted} is what ${key} runs already.`, {
      reason: "revision_current",
    });
  }
  const record = { index: state.index, atMs: nowMs, cause: "rollback", source: wanted } as const;
  const next: Service = {
    ...withRevision(withVerdict(state, service), template, record),
    updatedAtMs: nowMs,
    rollout: "normal",
  };
  const services = withEntry(state.services, key, next);
  const refusal = quotaRefusal(state, services);
  if (refusal !== undefined) return rejected(state, "quota_exceeded", refusal);
  return accepted({ ...state, services });
}

/** Returns the service with a new revision and its history record. */
export function withRevision(
  service: Service,
  template: Service["spec"]["template"],
  record: Omit<RevisionRecord, "revision">,
): Service {
  const revision = service.revision + 1;
  const {
    pauseCause: _cause,
    resumedAtIndex: _resumed,
    forgivenRestarts: _forgiven,
    restartedAtRevision: _restarted,
    ...before
  } = service;
  const restart = record.cause === "restart" ? { restartedAtRevision: revision } : {};
  const next: Service = {
    ...before,
    ...restart,
    spec: { ...service.spec, template },
    revision,
    version: record.index,
    templates: withEntry(service.templates, revision, template),
    revisions: [...(service.revisions ?? []), { revision, ...record }].slice(-maxRevisionRecords),
  };
  return withTrafficHeld(service, withReplicasKept(service, next));
}

/**
 * Marks the current revision as unfit for rollback, if it is, before a new one supersedes it. That
 * applies when only older tasks run, because it waited for a dependency or for capacity, and to a
 * job whose last run failed or that never ran.
 */
export function withVerdict(state: ClusterState, service: Service): Service {
  const { spec, templates, revisions = [] } = service;
  const last = revisions.at(-1);
  if (rulesOf(state) < unrunRules || last === undefined) return service;
  const unrun = { ...service, revisions: revisions.with(-1, { ...last, hasNotRun: true }) };
  if (isJobMode(spec.mode)) {
    const isAtOnce = spec.schedule === undefined;
    const run = service.runs?.findLast(({ revision }) => revision === service.revision);
    if (isAtOnce && run === undefined && rulesOf(state) >= unrunFirstRules) return unrun;
    return withFailure(service, isAtOnce && run?.state === "failed");
  }
  const tasks = tasksOf(state, keyOf(spec));
  if (tasks.length === 0 && rulesOf(state) >= unrunFirstRules && waitsFromTheStart(service))
    return unrun;
  const made = new Set(tasks.map(({ revision }) => revision));
  const hasRun = [...made].some((revision) => sameValue(templates.get(revision), spec.template));
  return hasRun || !tasks.some(({ desired }) => desired === "running") ? service : unrun;
}

/**
 * Whether a service without tasks has waited for its dependencies since creation, and was not
 * stopped or scaled.
 */
function waitsFromTheStart({ spec, version, revisions = [] }: Service): boolean {
  const { mode, dependsOn = [], isStopped, autoscale } = spec;
  const isAtRest = isStopped || autoscale || (mode.kind === "replicated" && mode.replicas === 0);
  return (
    !isAtRest &&
    dependsOn.length > 0 &&
    version === revisions.at(-1)?.index &&
    revisions.slice(0, -1).every(({ hasNotRun }) => hasNotRun)
  );
}

/** Returns the revisions whose templates are kept even if no task uses them. */
export function keptToGoBack(service: Service): readonly number[] {
  // Fast path: nothing is dropped, so no templates need comparing.
  if (service.templates.size <= keptRevisions) return [...service.templates.keys()];
  const newest = [...service.templates.keys()].sort((a, b) => b - a).slice(0, keptRevisions);
  return [...newest, ...earlierRevisions(service).slice(0, keptRevisions)];
}

/**
 * Returns the rollback targets, newest first: revisions that did not fail, and whose templates
 * differ from the current one and from each other.
 */
export function earlierRevisions(service: Service): readonly number[] {
  const known = earlier.get(service);
  if (known !== undefined) return known;
  const distinct = [service.spec.template];
  const found: number[] = [];
  for (const [number, template] of templatesBefore(service)) {
    if (distinct.some((each) => sameValue(each, template))) continue;
    distinct.push(template);
    found.push(number);
  }
  earlier.set(service, found);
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
  const passedOver = new Set(
    revisions
      .filter(({ hasFailed, hasNotRun }) => hasFailed || hasNotRun)
      .map((each) => each.revision),
  );
  return [...templates]
    .filter(([number]) => number < revision && !passedOver.has(number))
    .sort(([a], [b]) => b - a);
}

/** Sets or clears the failed mark on the current revision. */
export function withFailure(service: Service, hasFailed: boolean): Service {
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
const earlier = new WeakMap<Service, readonly number[]>();
