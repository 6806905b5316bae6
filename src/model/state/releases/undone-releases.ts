// What the releases that have gone back mean for their services now.

import { type ServiceKey, serviceKey, splitServiceKey } from "../../../lib/index.ts";
import { isHalted, runsOncePerRevision } from "../../spec/service-queries.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { hasNeverSucceeded, isWithheld } from "../migrations.ts";
import { findMembers, findMembership, isUpdate, type Membership, releasesOf } from "./release.ts";
import type { Release } from "./release-record.ts";

type State = Pick<ClusterState, "services" | "releases">;

/** The newest release that has changed a service. A new secret value keeps it on its side. */
export function findLastDeploy(state: State, key: ServiceKey): Membership | undefined {
  const { namespace, name } = splitServiceKey(key);
  const history = releasesOf(state, namespace);
  const newest = findMembership(state, key);
  if (newest?.release.cause !== "secret") return newest;
  for (const release of history.toReversed()) {
    const member = release.members.find((each) => each.name === name);
    if (member && release.cause !== "secret") return { release, member };
  }
  return undefined;
}

/** Whether a service does not run, because its project went back to a side that lacks it. */
export function isLeftOut(state: ClusterState, service: Service): boolean {
  const { spec } = service;
  if (isHalted(spec)) return findLastDeploy(state, serviceKeyOf(spec))?.member.isStopped === true;
  const hasRun = service.runs?.some(({ revision }) => revision === service.revision);
  return isWithheld(service) && !hasRun && runsOncePerRevision(spec) && hasNeverSucceeded(service);
}

/**
 * Whether a service is stopped again because the release that started it went back. A restored
 * cluster has no other sign that the stop is not a user's.
 */
export function hasFailedToStart(state: State, { spec }: Service): boolean {
  if (!spec.isStopped) return false;
  for (const release of releasesOf(state, spec.namespace).toReversed()) {
    const [member] = findMembers(release, spec.name);
    if (member === undefined || member.settings?.awaitsRemoval) continue;
    const wasStarted = member.previousSettings?.isStopped === true && !member.settings?.isStopped;
    return wasStarted && release.outcome === "rolled_back";
  }
  return false;
}

/** Whether a rollback of its project, by a user or by itself, has changed a service's settings. */
export function isRestored(state: State, { spec }: Service): boolean {
  const { release, member } = findLastDeploy(state, serviceKeyOf(spec)) ?? {};
  if (member?.previousSettings === undefined || member.exception !== undefined) return false;
  return release?.outcome === "rolled_back" || release?.cause === "rollback";
}

/** The release with which a service has gone back to its current revision by itself. */
export function findUndoneRelease(state: State, { spec, revisions }: Service): Release | undefined {
  const record = revisions?.at(-1);
  if (record?.cause !== "failed") return undefined;
  const release = findMembership(state, serviceKeyOf(spec))?.release;
  return release?.outcome === "rolled_back" && release.endedAtMs === record.atMs
    ? release
    : undefined;
}

/** Whether a service was rolled back by itself and without a release, as after a restart. */
export function isRolledBackAlone(state: State, service: Service): boolean {
  const isForOther = service.revisions?.at(-1)?.failedService !== undefined;
  return service.rollout === "rolled_back" && !isForOther && !findUndoneRelease(state, service);
}

/**
 * The releases of a namespace that went back, and that still need a decision. A later release that
 * succeeds is one, and so is a deploy of their services, even of the old versions.
 */
export function listUnresolvedReleases(state: State, namespace: string): readonly Release[] {
  const history = releasesOf(state, namespace);
  const resolved = history.findLastIndex(
    ({ outcome, cause }) => outcome === "succeeded" && cause !== "secret",
  );
  return history
    .slice(resolved + 1)
    .filter(
      (release) => release.outcome === "rolled_back" && isUnresolved(state, namespace, release),
    );
}

function isUnresolved(state: State, namespace: string, release: Release): boolean {
  const members = release.members.flatMap((member) => {
    const service = state.services.get(serviceKey(namespace, member.name));
    return service ? { member, service } : [];
  });
  const isUndone = (service: Service) =>
    service.rollout === "rolled_back" && findUndoneRelease(state, service) === release;
  // The old file lacks a new service or job, so only the others can show that it was deployed.
  const updated = members.filter(
    ({ member, service }) =>
      isUpdate(member) && !member.exception && !runsOncePerRevision(service.spec),
  );
  if (updated.length > 0)
    return updated.some(({ service }) => !service.spec.isStopped && isUndone(service));
  const failed = members.find(({ member }) => member.name === release.failedService);
  return failed !== undefined && (failed.member.isStopped === true || isUndone(failed.service));
}
