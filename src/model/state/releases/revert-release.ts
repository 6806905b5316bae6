// Gives the members of a failed release the specs that they had before it.

import { type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { diffMaps, editMap, withEntry } from "../../../lib/persistent-map.ts";
import { isJobMode, runsOncePerRevision } from "../../spec/service-queries.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import { markFinished } from "../backups/finished-services.ts";
import {
  type ClusterState,
  type RevisionRecord,
  type Service,
  serviceKeyOf,
} from "../cluster-state.ts";
import { addRevision, markOutgoingRevision, setRevisionFailed } from "../fsm/apply-rollback.ts";
import { applySpec } from "../fsm/apply-services.ts";
import { checkAddresses } from "../network/check-addresses.ts";
import { servicesByHost } from "../routes/backends.ts";
import { sameValue } from "../same-value.ts";
import { findRevertTarget } from "./database-revision.ts";
import { listContested } from "./orphans.ts";
import { findOpenRule } from "./outgoing-restrictions.ts";
import {
  oldSettingsOf,
  restoreSpec,
  withAddressesOf,
  withoutAddresses,
} from "./recorded-settings.ts";
import { withHalt } from "./release.ts";
import type { Release, ReleaseMember } from "./release-record.ts";

type Services = ClusterState["services"];

type Failure = {
  readonly namespace: string;
  /** The members that the scheduler has chosen to go back. */
  readonly reverted: ReadonlySet<string>;
  readonly failedService: string;
  readonly atMs: number;
};

/** How a member differs from what it was before the release. */
type Difference = Pick<ReleaseMember, "isStopped" | "exception">;

/** `release` has the exceptions that the scheduler has found. */
export function revertRelease(
  state: ClusterState,
  release: Release,
  failure: Failure,
): { readonly services: Services; readonly members: readonly ReleaseMember[] } {
  const { namespace, reverted, atMs } = failure;
  if (reverted.size === 0) return { services: state.services, members: release.members };
  const findService = ({ name }: ReleaseMember) => state.services.get(serviceKey(namespace, name));
  const staying = release.members
    .filter(({ exception }) => exception !== undefined)
    .flatMap((member) => findService(member)?.spec ?? []);
  const draft = editMap(restoreRemoved(state, release, atMs));
  const members = release.members.map((member): ReleaseMember => {
    const service = findService(member);
    if (service === undefined) return member;
    if (member.exception === "database") {
      const spec = withAddressesOf(service.spec, member.previousSettings);
      const next = { ...service, spec, version: state.index, updatedAtMs: atMs };
      if (!sameValue(spec, service.spec)) draft.set(serviceKeyOf(spec), next);
    }
    if (!reverted.has(member.name)) return member;
    const { next, ...difference } = revertMember(state, service, member, failure);
    const isRetired = service.spec.awaitsRemoval && service.spec.isStopped;
    if (isRetired && staying.some((spec) => listContested(state, next.spec, spec).size > 0))
      return { ...member, exception: "taken" };
    draft.set(serviceKey(namespace, member.name), next);
    return { ...member, ...difference };
  });
  const { services, deprived } = dropTakenAddresses(
    state,
    keepRestrictedRules(state, draft.finish(), staying),
  );
  const markDeprived = (member: ReleaseMember): ReleaseMember =>
    deprived.has(serviceKey(namespace, member.name)) ? { ...member, exception: "taken" } : member;
  return { services, members: members.map(markDeprived) };
}

function revertMember(
  state: ClusterState,
  service: Service,
  member: ReleaseMember,
  { failedService, atMs }: Failure,
): Difference & { readonly next: Service } {
  const { index } = state;
  const { spec } = service;
  const settings = oldSettingsOf(member);
  if (member.previous === member.revision) {
    const restored = restoreSpec(state, service, settings ?? spec, spec.template);
    return { next: applySpec(service, restored, { state, nowMs: atMs }) };
  }
  const previous = member.previous && findRevertTarget(service, member.revision, member.previous);
  const template = previous === undefined ? undefined : service.templates.get(previous);
  if (template === undefined && !runsOncePerRevision(spec)) {
    const stopped = withoutAddresses(withHalt(spec, true));
    return {
      next: { ...service, spec: stopped, version: index, updatedAtMs: atMs },
      isStopped: true,
    };
  }
  const isCause = member.name === failedService;
  const marked = isCause ? setRevisionFailed(service, true) : markOutgoingRevision(state, service);
  const abandoned = isJobMode(spec.mode) ? marked : markFailedSince(marked, previous ?? 0);
  const restored = template && settings && restoreSpec(state, service, settings, template);
  const record: Omit<RevisionRecord, "revision"> = {
    index,
    atMs,
    cause: "failed",
    ...(template && previous && { source: previous }),
    ...(!isCause && { failedService }),
    ...(runsOncePerRevision(restored ?? spec) && { skipsRun: true }),
  };
  const revised = addRevision(abandoned, template ?? spec.template, record, restored);
  const next: Service = { ...revised, rollout: "rolled_back" };
  return previous === member.previous ? { next } : { next, exception: "database" };
}

/** A member keeps a restricted route of the failed release, if one that stays would serve its path. */
function keepRestrictedRules(
  state: ClusterState,
  restored: Services,
  staying: readonly ServiceSpec[],
): Services {
  const specs = staying.flatMap((spec) => restored.get(serviceKeyOf(spec))?.spec ?? []);
  const rules = specs.flatMap(({ ingress }) => ingress);
  let services = restored;
  for (const { key, before, after } of diffMaps(state.services, restored)) {
    if (before === undefined || after === undefined) continue;
    const kept = before.spec.ingress.filter((rule) => {
      if (findOpenRule(rules, rule) === undefined) return false;
      const others = servicesByHost(services).get(rule.host) ?? [];
      return !others.some(({ spec }) =>
        spec.ingress.some(({ host, path }) => host === rule.host && path === rule.path),
      );
    });
    if (kept.length === 0) continue;
    const spec = { ...after.spec, ingress: [...after.spec.ingress, ...kept] };
    services = withEntry(services, key, { ...after, spec });
  }
  return services;
}

/** Keeps a rollback of one service from returning to a release that failed. */
function markFailedSince(service: Service, previous: number): Service {
  const revisions = (service.revisions ?? []).map(
    (record): RevisionRecord =>
      record.revision > previous && !record.hasNotRun ? { ...record, hasFailed: true } : record,
  );
  return { ...service, revisions };
}

/** A blue-green update can fail after its release has succeeded, and has removed its orphans. */
function restoreRemoved(state: ClusterState, release: Release, nowMs: number): Services {
  let { services } = state;
  for (const { isRemoved, previous, hasFinished } of release.formerMembers ?? []) {
    if (!isRemoved || previous === undefined || services.has(serviceKeyOf(previous))) continue;
    const service = applySpec(undefined, previous, { state, nowMs });
    services = withEntry(services, serviceKeyOf(previous), service);
    const { namespace, name } = previous;
    if (hasFinished) services = markFinished(state, services, [{ namespace, name, atMs: nowMs }]);
  }
  return services;
}

/** Leaves out the restored ports and routes that another service has by now. */
function dropTakenAddresses(state: ClusterState, restored: Services) {
  const deprived = new Set<ServiceKey>();
  const changed = diffMaps(state.services, restored).flatMap(({ after }) => after ?? []);
  const specs = changed.map(({ spec }) => spec);
  if (checkAddresses(state, restored, specs) === undefined) return { services: restored, deprived };
  let services = restored;
  const put = (service: Service, spec: ServiceSpec) =>
    withEntry(services, serviceKeyOf(spec), { ...service, spec });
  for (const service of changed) services = put(service, withoutAddresses(service.spec));
  for (const service of changed) {
    const { spec } = service;
    const isFree = (addresses: Partial<Pick<ServiceSpec, "ports" | "ingress">>) => {
      const probe = { ...withoutAddresses(spec), ...addresses };
      return checkAddresses(state, put(service, probe), [probe]) === undefined;
    };
    const ingress = spec.ingress.filter((rule) => isFree({ ingress: [rule] }));
    // A port may be private only because of a route.
    const hasAllRoutes = ingress.length === spec.ingress.length;
    const ports = hasAllRoutes ? spec.ports.filter((port) => isFree({ ports: [port] })) : [];
    if (!hasAllRoutes || ports.length < spec.ports.length) deprived.add(serviceKeyOf(spec));
    services = put(service, { ...spec, ingress, ports });
  }
  return { services, deprived };
}
