// Finds the releases of a namespace, and where a service stands in its own.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { oneOffOrigin } from "../../spec/one-off.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { findDeployedRevision } from "../migrations.ts";
import type { Release, ReleaseMember, Releases } from "./release-record.ts";

export type Membership = { readonly release: Release; readonly member: ReleaseMember };

type State = Pick<ClusterState, "releases">;

export const noReleases: Releases = new Map();
const none: readonly Release[] = [];

/** Kubernetes workloads have their own rollouts, and a one-off command is no part of a project. */
export function isReleased(spec: ServiceSpec): boolean {
  return spec.owner === undefined && (spec.hook !== undefined || oneOffOrigin(spec) === undefined);
}

export function releasesOf({ releases }: State, namespace: string): readonly Release[] {
  return releases?.get(namespace) ?? none;
}

const membershipsByHistory = new WeakMap<readonly Release[], ReadonlyMap<string, Membership>>();

/** The newest release that has changed a service. */
export function findMembership(state: State, key: ServiceKey): Membership | undefined {
  const { namespace, name } = splitServiceKey(key);
  const history = releasesOf(state, namespace);
  return membershipsByHistory.getOrInsertComputed(history, indexMembers).get(name);
}

function indexMembers(history: readonly Release[]): ReadonlyMap<string, Membership> {
  const memberships = new Map<string, Membership>();
  for (const release of history) {
    for (const member of release.members) memberships.set(member.name, { release, member });
  }
  return memberships;
}

const membersByName = new WeakMap<Release, ReadonlyMap<string, readonly ReleaseMember[]>>();

export function findMembers(release: Release, name: string): readonly ReleaseMember[] {
  const group = ({ members }: Release) => Map.groupBy(members, (member) => member.name);
  return membersByName.getOrInsertComputed(release, group).get(name) ?? [];
}

/** The specs of removed services that a rollback can restore. What they refer to must be kept. */
export function listFormerSpecs(history: readonly Release[]): readonly ServiceSpec[] {
  const members = history.flatMap(({ formerMembers = [] }) => formerMembers);
  return members.flatMap(({ previous }) => previous ?? []);
}

/** Of the revisions that restarts and rollbacks gave one template, only the newest may be retained. */
export function findRetained(service: Service, revision: number): number | undefined {
  if (service.templates.has(revision)) return revision;
  const deployed = findDeployedRevision(service, revision);
  return service.templates.keys().find((each) => findDeployedRevision(service, each) === deployed);
}

/** Whether the scheduler still follows a release. */
export function isOpen({ outcome }: Release): boolean {
  return outcome === "active" || outcome === "failed";
}

/** Whether a member has an earlier revision to go back to. */
export function isUpdate({ previous, revision }: ReleaseMember): boolean {
  return previous !== undefined && previous !== revision;
}

/** Whether a service still has the template that its release gave it. A restart keeps that. */
export function isAtRelease(service: Service, { revision }: ReleaseMember): boolean {
  return (
    findDeployedRevision(service, service.revision) === findDeployedRevision(service, revision)
  );
}

/** Stops or starts a service. For a scheduled job, that concerns its schedule. */
export function withHalt(spec: ServiceSpec, shouldHalt: boolean): ServiceSpec {
  if (spec.schedule) return { ...spec, schedule: { ...spec.schedule, isSuspended: shouldHalt } };
  const { isStopped: _before, ...started } = spec;
  return shouldHalt ? { ...spec, isStopped: true } : started;
}

/** Ends an open release once all its members are done. */
export function completeIfDone(release: Release, atMs: number): Release {
  if (!isOpen(release) || !release.members.every(({ isDone }) => isDone)) return release;
  const { failedService: _recovered, ...rest } = release;
  const isWhole = release.members.every(({ exception }) => exception !== "changed");
  return { ...rest, outcome: isWhole ? "succeeded" : "superseded", endedAtMs: atMs };
}
