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

/** So many of the newest templates are kept, and as many to go back to. */
const keptRevisions = 5;
/** So many revisions are remembered by when and why they were made. */
const maxRevisionRecords = 20;

/** Brings an older revision back as a new one: history only goes forward. */
export function rollBackService(
  state: ClusterState,
  { service: key, revision, nowMs, expected }: CommandOf<"roll_back_service">,
): Applied {
  const service = state.services.get(key);
  if (service === undefined) return rejected(state, "not_found", `No service ${key}.`);
  const changed = unexpectedChange(state, key, expected);
  if (changed !== undefined) return rejected(state, "conflict", changed);
  const wanted = revision ?? earlierRevisions(service)[0];
  const template = wanted === undefined ? undefined : service.templates.get(wanted);
  if (wanted === undefined || template === undefined) {
    const which = wanted === undefined ? "earlier revision" : `revision ${wanted}`;
    const what =
      wanted === undefined && service.revision > 1
        ? `Nothing is left to undo: the earlier revisions of ${key} have failed, never ran, or are the same as what runs.`
        : `Service ${key} has no ${which} to go back to.`;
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

/** The service with one more revision, and the note of how it came about. */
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
 * For a service that is about to get another revision. Where older tasks still do all its work, the
 * present one has waited, for another service or for room, and is not known to be good for anything.
 * Nor is that of a job whose last run has failed, or that has had none.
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

/** Of one without tasks: nobody has stopped or scaled it, and it has other services to wait for. */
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

/** Revisions whose templates are kept though no task is made of them any more. */
export function keptToGoBack(service: Service): readonly number[] {
  // Of so few, none has to go: nothing needs to be compared.
  if (service.templates.size <= keptRevisions) return [...service.templates.keys()];
  const newest = [...service.templates.keys()].sort((a, b) => b - a).slice(0, keptRevisions);
  return [...newest, ...earlierRevisions(service).slice(0, keptRevisions)];
}

/**
 * The revisions to go back to, the newest first: they did not fail, and are made of something
 * else than the present one and than each other.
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

/** What the revisions before the present one are made of, the newest first, without those that failed or never ran. */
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

/** Notes whether the present revision's roll-out was given up. */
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

/** Templates are compared once per version of a service, however many entries are applied. */
const earlier = new WeakMap<Service, readonly number[]>();
