// Plans the rollback of a project: one `put_services` with the specs that later releases replaced.

import { type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { isDatabase } from "../../spec/database.ts";
import { backupSecretsOf } from "../../spec/index.ts";
import { isHalted, isJobMode, runsOncePerRevision } from "../../spec/service-queries.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import type { CommandOf } from "../apply-result.ts";
import type { FinishedService } from "../backups/finished-service-schema.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findRevisionSpec } from "../fsm/apply-rollback.ts";
import { imagesOf } from "../image-prefetch.ts";
import { isWithheld } from "../migrations.ts";
import { withTargetsOf } from "../network/port-targets.ts";
import { sameValue } from "../same-value.ts";
import { withPresentProtection } from "../volumes/recorded-settings.ts";
import { findDatabaseRevision } from "./database-revision.ts";
import { listProjectServices } from "./project-services.ts";
import {
  oldSettingsOf,
  restoreSpec,
  withAddressesOf,
  withoutAddresses,
} from "./recorded-settings.ts";
import { findMembers, findRetained, releasesOf, withHalt } from "./release.ts";
import type { FormerMember, Release, ReleaseMember, Settings } from "./release-record.ts";
import { listValuesToRestore } from "./replaced-values.ts";

export type RollbackRequest = {
  readonly namespace: string;
  /** By default, the last release that succeeded before the newest one. */
  readonly to?: number | undefined;
  /** The services whose data goes back too, so that a database among them need not stay. */
  readonly withData?: ReadonlySet<ServiceKey> | undefined;
  readonly nowMs: number;
};

export type RollbackRefusal = {
  readonly kind: "refused";
  readonly code: "not_found" | "conflict";
  readonly message: string;
};

/** `revision` is absent if the database has been removed and created again since the target. */
type KeptDatabase = { readonly name: string; readonly revision?: number };

export type ReadyRollback = {
  readonly kind: "ready";
  readonly target: number;
  /** Undefined if nothing differs from the target. */
  readonly command: CommandOf<"put_services"> | undefined;
  /** The databases that stay on a newer image, each with the revision that the target had. */
  readonly databases: readonly KeptDatabase[];
  /** The services that 0.6 has removed after the target. Its records lack their specs. */
  readonly removed: readonly string[];
};

export type RollbackPlan =
  | ReadyRollback
  | RollbackRefusal
  /** The newest release has gone back by itself, and no target was named. */
  | { readonly kind: "undone"; readonly release: Release };

export function planRollback(state: ClusterState, request: RollbackRequest): RollbackPlan {
  const { namespace, to } = request;
  const history = releasesOf(state, namespace);
  const newest = history.at(-1);
  if (newest === undefined) {
    const message = `Project ${namespace} has no releases. To roll back one service: skein rollback SERVICE -n ${namespace}`;
    return { kind: "refused", code: "not_found", message };
  }
  if (to === undefined && newest.outcome === "rolled_back")
    return { kind: "undone", release: newest };
  const target = history.findLast((release) =>
    to === undefined ? release !== newest && hasSucceeded(release) : release.number === to,
  );
  const plan = target && hasSucceeded(target) ? planReturn(state, request, target) : undefined;
  if (plan?.kind === "ready") return plan;
  const problem = plan?.message ?? describeUnusable(request, target);
  const usable = planRestorable(state, namespace)
    .map((each) => each.target)
    .filter((number) => number !== newest.number);
  const choices = usable.length === 0 ? "" : ` --to accepts ${usable.join(", ")}.`;
  const message = `${problem}${choices} See: skein history -n ${namespace}`;
  return { kind: "refused", code: target ? "conflict" : "not_found", message };
}

/** Plans the return to each release that succeeded and whose templates are retained, newest first. */
export function planRestorable(state: ClusterState, namespace: string): readonly ReadyRollback[] {
  return releasesOf(state, namespace)
    .filter(hasSucceeded)
    .map((release) => planReturn(state, { namespace, to: release.number, nowMs: 0 }, release))
    .filter((plan) => plan.kind === "ready")
    .reverse();
}

function hasSucceeded({ outcome }: Release): boolean {
  return outcome === "succeeded";
}

function describeUnusable({ namespace, to }: RollbackRequest, target: Release | undefined): string {
  if (to === undefined)
    return `Nothing to roll back to: no earlier release of ${namespace} succeeded.`;
  if (target === undefined) return `Project ${namespace} has no release ${to}.`;
  const outcomes: Partial<Record<Release["outcome"], string>> = {
    active: "it has not finished",
    superseded: "another change replaced it before it finished",
  };
  return `Cannot roll back to release ${to} of ${namespace}: ${outcomes[target.outcome] ?? "it failed"}.`;
}

function planReturn(
  state: ClusterState,
  { namespace, to, withData, nowMs }: RollbackRequest,
  target: Release,
): ReadyRollback | RollbackRefusal {
  const history = releasesOf(state, namespace);
  const later = history.filter(({ number }) => number > target.number);
  const removed = new Set(later.flatMap((release) => release.removed ?? []));
  // A service that was created again has none of the revisions of its predecessor.
  const former = Map.groupBy(
    later.flatMap(({ formerMembers = [] }) => formerMembers.filter((each) => !each.isDeleted)),
    ({ name }) => name,
  );
  const live = listProjectServices(state, namespace).map(({ spec }) => spec.name);
  const specs: ServiceSpec[] = [];
  const revisions: Record<string, number> = {};
  const databases: KeptDatabase[] = [];
  const finished: FinishedService[] = [];
  for (const name of new Set([...live, ...former.keys()]).difference(removed)) {
    const service = state.services.get(serviceKey(namespace, name));
    const [entry] = former.get(name) ?? [];
    const keepsData = !withData?.has(serviceKey(namespace, name));
    const side = service && findSide(history, target, service, to !== undefined);
    const step = entry
      ? planFormer(entry, service, keepsData)
      : service && planService(state, service, side, keepsData);
    if (step?.kind === "forgotten") {
      const message = `Cannot roll back to release ${target.number} of ${namespace}: ${step.version} of ${name} is no longer retained. Deploy that version from its Compose file instead.`;
      return { kind: "refused", code: "conflict", message };
    }
    if (step?.database) databases.push({ name, ...step.database });
    if (step?.spec === undefined) continue;
    specs.push(step.spec);
    if (step.revision !== undefined) revisions[name] = step.revision;
    const hasFinished = entry?.hasFinished || runsOncePerRevision(step.spec);
    if (service === undefined && hasFinished) finished.push({ namespace, name, atMs: nowMs });
  }
  const changed = new Set(specs.map(({ name }) => name));
  const unchanged = listProjectServices(state, namespace)
    .map(({ spec }) => spec)
    .filter(({ name }) => !changed.has(name));
  const project = [...specs, ...unchanged];
  const values = listValuesToRestore(state, later, project, project.flatMap(backupSecretsOf));
  const command: CommandOf<"put_services"> = {
    kind: "put_services",
    specs,
    ...(values.length > 0 && { values }),
    ...(finished.length > 0 && { finished }),
    release: { source: target.number, revisions, databases: databases.map(({ name }) => name) },
    expected: Object.fromEntries(
      specs.map(serviceKeyOf).map((key) => [key, [state.services.get(key)?.version ?? 0]]),
    ),
    nowMs,
  };
  return {
    kind: "ready",
    target: target.number,
    command: specs.length > 0 ? command : undefined,
    databases,
    removed: [...removed],
  };
}

/** What a rollback does to one service. */
type Step =
  | { readonly kind: "forgotten"; readonly version: string }
  | {
      readonly kind: "ready";
      /** Undefined if it stays as it is. */
      readonly spec?: ServiceSpec | undefined;
      /** The revision whose template `spec` has. */
      readonly revision?: number | undefined;
      readonly database?: Omit<KeptDatabase, "name">;
    };

/** `entry` is the first after the target, of a service that was removed since. */
function planFormer(
  { isNew, previous }: FormerMember,
  successor: Service | undefined,
  keepsData: boolean,
): Step {
  if (isNew) return successor ? leaveOut(successor) : { kind: "ready" };
  if (previous === undefined) return { kind: "forgotten", version: "that version" };
  if (successor === undefined) return { kind: "ready", spec: previous };
  const { spec: current } = successor;
  const hasOtherImage = !imagesOf(current.template).isSubsetOf(imagesOf(previous.template));
  if (keepsData && hasOtherImage && !isJobMode(current.mode) && isDatabase(current.template))
    return { kind: "ready", database: {} };
  return ifChanged(successor, withPresentProtection(current, previous));
}

function planService(
  state: ClusterState,
  service: Service,
  side: Side | undefined,
  keepsData: boolean,
): Step {
  if (side === undefined) return { kind: "ready" };
  if (side.revision === undefined) return leaveOut(service);
  const wanted = findRetained(service, side.revision);
  if (wanted === undefined) return { kind: "forgotten", version: `revision ${side.revision}` };
  const kept = keepsData ? findDatabaseRevision(state, service, wanted) : undefined;
  if (kept !== undefined) {
    const stays = findRevisionSpec(state, service, kept) ?? service.spec;
    const spec = withAddressesOf(kept === service.revision ? service.spec : stays, side.settings);
    const step = ifChanged(service, withSideHalt(spec, side.isHalted), kept);
    return { ...step, database: { revision: wanted } };
  }
  const { spec: current, templates } = service;
  const template = templates.get(wanted) ?? current.template;
  const keepsTemplate = sameValue(template, current.template);
  const settings = side.settings ?? (keepsTemplate ? current : withTargetsOf(service, wanted));
  const restored = withPresentProtection(current, restoreSpec(state, service, settings, template));
  // Only the stops that a release has made are its to take back. A file can suspend a schedule.
  const isStoppedByUser = current.isStopped === true && !current.awaitsRemoval;
  const shouldHalt = side.isHalted ?? (restored.schedule ? undefined : isStoppedByUser);
  return ifChanged(service, withSideHalt(restored, shouldHalt), wanted);
}

/** Stops a service that the target lacks. It keeps its data and its logs. */
function leaveOut(service: Service): Step {
  return ifChanged(service, withoutAddresses(withSideHalt(service.spec, true)));
}

/** Stopping a job would interrupt its run. It gets a revision that does not run instead. */
function withSideHalt(spec: ServiceSpec, shouldHalt: boolean | undefined): ServiceSpec {
  if (runsOncePerRevision(spec) || shouldHalt === undefined) return spec;
  return shouldHalt === isHalted(spec) ? spec : withHalt(spec, shouldHalt);
}

function ifChanged(service: Service, spec: ServiceSpec, revision?: number) {
  const withholdsRun = revision !== service.revision && hasUnfinishedRun(service);
  const isChanged = withholdsRun || !sameValue(spec, service.spec);
  return { kind: "ready", spec: isChanged ? spec : undefined, revision } as const;
}

/** What a service was at a release. */
type Side = {
  /** Undefined if the release lacked the service. */
  readonly revision: number | undefined;
  /** Undefined if only 0.6 has recorded the releases since. */
  readonly settings: Settings | undefined;
  /** Undefined if no release has decided that, so that a user's `stop` or `start` stays. */
  readonly isHalted: boolean | undefined;
};

/**
 * By default a service gets what it ran last, and a release that is named gets its own specs.
 * Returns undefined for a service that neither concerns.
 */
function findSide(
  history: readonly Release[],
  target: Release,
  { spec, revision }: Service,
  isNamed: boolean,
): Side | undefined {
  const listEntries = (releases: readonly Release[]): readonly ReleaseMember[] =>
    releases.flatMap((release) => findMembers(release, spec.name));
  const end = history.indexOf(target) + 1;
  const later = listEntries(history.slice(end));
  const wasStopped = listEntries(history.slice(0, end)).at(-1)?.isStopped;
  const isStoppedSince = later.some(({ isStopped }) => isStopped);
  const isHalted = isStoppedSince ? false : undefined;
  const recorded = later.map(oldSettingsOf).find((settings) => settings !== undefined);
  const own = listEntries([target]).find(({ exception }) => !exception);
  // Only a change to a single service can have left the newest release.
  const isNewest = end === history.length;
  if (own !== undefined && (isNewest || (isNamed && !own.isStopped)))
    return { revision: own.revision, settings: own.settings ?? recorded, isHalted };
  if (later.length === 0) return undefined;
  // An entry that kept its containers may name a revision that had failed. Of the others the first
  // counts, since a takeover does not carry `previous` for every member.
  const replacement = later.find((each) => each.previous !== each.revision || each.isStopped);
  if (wasStopped) return { revision: undefined, settings: undefined, isHalted: true };
  return { revision: replacement ? replacement.previous : revision, settings: recorded, isHalted };
}

/** Whether a job would still run for its current revision, or hold back others by its failure. */
function hasUnfinishedRun(service: Service): boolean {
  const { spec, runs = [], revision } = service;
  if (!runsOncePerRevision(spec) || isWithheld(service)) return false;
  return runs.findLast((run) => run.revision === revision)?.state !== "succeeded";
}
