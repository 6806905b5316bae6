// The record of a release: one change to the services of a namespace, which succeeds or is taken
// back as a whole. See docs/design/scheduling.md#releases. Field names are part of the snapshot format.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import type {
  ReleaseException,
  releaseCauses,
  releaseOutcomes,
} from "../../reasons/release-codes.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import type { Actor } from "../audit-record.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { findDeployedRevision } from "../migrations.ts";

/** The services of a release that wait for one of its migrations without `depends_on`. */
export type MigrationScope = {
  /** The names and pins of the images that it is for. */
  readonly images: readonly string[];
  /** The services with such an image that it needs, and so must not hold back. */
  readonly except: readonly string[];
};

/** A service that a release has changed. */
export type ReleaseMember = {
  readonly name: string;
  readonly revision: number;
  /** The revision to go back to. Absent if it is new, and equal to `revision` if no container changes. */
  readonly previous?: number;
  /** When it left `previous`, by the proposer's wall clock. That may have been in a superseded release. */
  readonly sinceMs: number;
  /** All its tasks have served for the monitor period, or its run has succeeded. */
  readonly isDone?: true;
  /** The release has stopped it, because the side to which it went back lacks this service. */
  readonly isStopped?: true;
  readonly exception?: ReleaseException;
  readonly precedes?: MigrationScope;
};

export type Release = {
  /** Increments per namespace. */
  readonly number: number;
  /** Raft log index. */
  readonly index: number;
  /** The proposer's wall-clock time. */
  readonly atMs: number;
  readonly cause: (typeof releaseCauses)[number];
  /** The release that a rollback restored. */
  readonly source?: number;
  /** The namespace that a promotion came from. */
  readonly promotedFrom?: string;
  readonly by?: Actor;
  readonly commit?: string;
  /** Sorted by name. A service that is removed later loses its entry, as it loses its revisions. */
  readonly members: readonly ReleaseMember[];
  /** The first few services that it removed. They do not come back. */
  readonly removed?: readonly string[];
  /** The runs of migrations that were active when it began. */
  readonly awaits?: readonly { readonly job: string; readonly run: number }[];
  readonly outcome: (typeof releaseOutcomes)[number];
  /** The member that failed. */
  readonly failedService?: string;
  readonly endedAtMs?: number;
};

/** By namespace, oldest first. */
export type Releases = ReadonlyMap<string, readonly Release[]>;

export type Membership = { readonly release: Release; readonly member: ReleaseMember };

type State = Pick<ClusterState, "releases">;

const none: readonly Release[] = [];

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

/** Whether a service is stopped, or its schedule suspended. */
export function isHalted({ schedule, isStopped }: ServiceSpec): boolean {
  return (schedule ? schedule.isSuspended : isStopped) === true;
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
