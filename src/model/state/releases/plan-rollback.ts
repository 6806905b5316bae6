// Plans the rollback of a project: one `put_services` with the templates that later releases replaced.

import { serviceKey } from "../../../lib/index.ts";
import { runsOncePerRevision } from "../../spec/service-queries.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import type { CommandOf } from "../apply-result.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findDeployedRevision, isWithheld } from "../migrations.ts";
import { withTargetsOf } from "../network/port-targets.ts";
import { sameValue } from "../same-value.ts";
import { findDatabaseRevision } from "./database-revision.ts";
import { listProjectServices } from "./record-releases.ts";
import { isHalted, releasesOf, withHalt } from "./release.ts";
import type { Release, ReleaseMember } from "./release-record.ts";

export type RollbackRequest = {
  readonly namespace: string;
  /** By default, the last release that succeeded before the newest one. */
  readonly to?: number | undefined;
  readonly nowMs: number;
};

export type RollbackRefusal = {
  readonly kind: "refused";
  readonly code: "not_found" | "conflict";
  readonly message: string;
};

export type ReadyRollback = {
  readonly kind: "ready";
  readonly target: number;
  /** Undefined if nothing differs from the target. */
  readonly command: CommandOf<"put_services"> | undefined;
  /** The databases that stay on a newer image, each with the revision that the target had. */
  readonly databases: readonly { readonly name: string; readonly revision: number }[];
  /** The services that were removed after the target, with their revisions. */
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
  { namespace, to, nowMs }: RollbackRequest,
  target: Release,
): ReadyRollback | RollbackRefusal {
  const history = releasesOf(state, namespace);
  const later = history.filter(({ number }) => number > target.number);
  const removed = new Set(later.flatMap((release) => release.removed ?? []));
  const specs: ServiceSpec[] = [];
  const revisions: Record<string, number> = {};
  const databases: { readonly name: string; readonly revision: number }[] = [];
  for (const service of listProjectServices(state, namespace)) {
    const { name } = service.spec;
    // A service that was created again has none of the revisions of its predecessor.
    const found = removed.has(name) ? undefined : findSide(history, target, service);
    // By default a service gets what it ran last. A release that is named gets its own revisions.
    const own = findMembers(target, name).find(({ exception }) => !exception);
    const isNamed = to !== undefined && own !== undefined && !own.isStopped && !removed.has(name);
    const side = isNamed ? { isHalted: found?.isHalted, revision: own.revision } : found;
    if (side === undefined) continue;
    const wanted = side.revision === undefined ? undefined : findRetained(service, side.revision);
    if (side.revision !== undefined && wanted === undefined) {
      const message = `Cannot roll back to release ${target.number} of ${namespace}: revision ${side.revision} of ${name} is no longer retained. Deploy that version from its Compose file instead.`;
      return { kind: "refused", code: "conflict", message };
    }
    const kept = wanted === undefined ? undefined : findDatabaseRevision(state, service, wanted);
    if (wanted !== undefined && kept !== undefined) databases.push({ name, revision: wanted });
    const revision = kept ?? wanted;
    const spec = restoreSpec(service, revision, side.isHalted);
    const withholdsRun = revision !== service.revision && hasUnfinishedRun(service);
    if (sameValue(spec, service.spec) && !withholdsRun) continue;
    specs.push(spec);
    if (revision !== undefined) revisions[name] = revision;
  }
  const command: CommandOf<"put_services"> = {
    kind: "put_services",
    specs,
    release: { source: target.number, revisions, databases: databases.map(({ name }) => name) },
    expected: Object.fromEntries(
      specs.map((spec) => {
        const version = state.services.get(serviceKey(namespace, spec.name))?.version ?? 0;
        return [serviceKeyOf(spec), [version]];
      }),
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

const membersByName = new WeakMap<Release, ReadonlyMap<string, readonly ReleaseMember[]>>();

function findMembers(release: Release, name: string): readonly ReleaseMember[] {
  const group = ({ members }: Release) => Map.groupBy(members, (member) => member.name);
  return membersByName.getOrInsertComputed(release, group).get(name) ?? [];
}

/** What a service was at a release. */
type Side = {
  /** Undefined if the release lacked the service. */
  readonly revision: number | undefined;
  /** Undefined if no release has decided that, so that a user's `stop` or `start` stays. */
  readonly isHalted: boolean | undefined;
};

/** Returns undefined for a service that no later release has changed. */
function findSide(
  history: readonly Release[],
  target: Release,
  { spec, revision }: Service,
): Side | undefined {
  const listEntries = (releases: readonly Release[]): readonly ReleaseMember[] =>
    releases.flatMap((release) => findMembers(release, spec.name));
  const end = history.indexOf(target) + 1;
  if (end === history.length) {
    // Only a change to a single service can have left the newest release.
    const [own] = listEntries([target]);
    if (own === undefined || own.exception !== undefined) return undefined;
    return { revision: own.revision, isHalted: undefined };
  }
  const later = listEntries(history.slice(end));
  if (later.length === 0) return undefined;
  // An entry that kept its containers may name a revision that had failed. Of the others the first
  // counts, since a takeover does not carry `previous` for every member.
  const replacement = later.find((each) => each.previous !== each.revision || each.isStopped);
  const atTarget = replacement ? replacement.previous : revision;
  const wasStopped = listEntries(history.slice(0, end)).at(-1)?.isStopped;
  if (atTarget === undefined || wasStopped) return { revision: atTarget, isHalted: true };
  const isStoppedSince = later.some(({ isStopped }) => isStopped);
  return { revision: atTarget, isHalted: isStoppedSince ? false : undefined };
}

/** Of the revisions that restarts and rollbacks gave one template, only the newest may be retained. */
function findRetained(service: Service, revision: number): number | undefined {
  if (service.templates.has(revision)) return revision;
  const deployed = findDeployedRevision(service, revision);
  return service.templates.keys().find((each) => findDeployedRevision(service, each) === deployed);
}

function restoreSpec(
  service: Service,
  revision: number | undefined,
  shouldHalt: boolean | undefined,
): ServiceSpec {
  let { spec } = service;
  const template = revision === undefined ? undefined : service.templates.get(revision);
  if (revision !== undefined && template !== undefined && !sameValue(template, spec.template))
    spec = { ...withTargetsOf(service, revision), template };
  // Stopping a job would interrupt its run. It gets a revision that does not run instead.
  if (runsOncePerRevision(spec) || shouldHalt === undefined) return spec;
  return shouldHalt === isHalted(spec) ? spec : withHalt(spec, shouldHalt);
}

/** Whether a job would still run for its current revision, or hold back others by its failure. */
function hasUnfinishedRun(service: Service): boolean {
  const { spec, runs = [], revision } = service;
  if (!runsOncePerRevision(spec) || isWithheld(service)) return false;
  return runs.findLast((run) => run.revision === revision)?.state !== "succeeded";
}
