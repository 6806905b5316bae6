// Where a release stands with its restore point.

import { type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { withEntry } from "../../../lib/persistent-map.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { findDeployedRevision } from "../migrations.ts";
import { findMembers, findMembership, isAtRelease, releasesOf } from "../releases/release.ts";
import type { Release, Releases } from "../releases/release-record.ts";
import type { Task } from "../task.ts";
import type { ReleaseData, RestorePoint } from "./records.ts";

export type ReleaseWithData = Release & {
  readonly namespace: string;
  readonly data: ReleaseData;
};

export function isSaving({ phase }: ReleaseData): boolean {
  return phase !== "saved" && phase !== "failing";
}

/** Whether a release has failed, and waits to learn whether its data goes back too. */
export function isFailing({ outcome, data }: Release): boolean {
  return outcome === "active" && data?.phase === "failing";
}

/** Whether the leader is to return the data of a release, which loses nothing. */
export function isReturnDue(release: Release): boolean {
  const { hasRun, mayHaveWrites, witnesses = [], returnedBy } = release.data ?? {};
  if (!isFailing(release) || returnedBy !== undefined) return false;
  return hasRun === true && !mayHaveWrites && witnesses.length === 0;
}

/** Whether the present data is known to be that on which a release's new version has run. */
export function hasRunOnData({ members, outcome, data }: Release): boolean {
  if (data === undefined) return members.some(({ changesData }) => changesData);
  if (data.returnedBy !== undefined || isSaving(data)) return false;
  return outcome === "succeeded" || data.hasRun === true;
}

/** Like {@link hasRunOnData}, but also while a node has yet to say so. */
export function mayHaveRunOnData(release: Release): boolean {
  return hasRunOnData(release) || release.data?.witnesses !== undefined;
}

export function findRestorePoint(
  { restorePoints }: Pick<ClusterState, "restorePoints">,
  id: string | undefined,
): RestorePoint | undefined {
  return restorePoints?.find((point) => point.id === id);
}

/** The keys of the members that wait for the restore point. */
export function listUpdated({ namespace, data }: ReleaseWithData): readonly ServiceKey[] {
  return data.services.map((name) => serviceKey(namespace, name));
}

/** Those of them that still have the version which the release gave them. */
export function listAtRelease(state: ClusterState, release: ReleaseWithData): readonly Service[] {
  return listUpdated(release).flatMap((key) => {
    const service = state.services.get(key);
    const membership = findMembership(state, key);
    if (service === undefined || membership?.release.index !== release.index) return [];
    return isAtRelease(service, membership.member) ? service : [];
  });
}

/** Whether a task has the version for which a release has saved the data. */
export function isNewTask(state: ClusterState, release: Release, task: Task): boolean {
  const service = state.services.get(task.service);
  if (service === undefined || !release.data?.services.includes(service.spec.name)) return false;
  const deployed = findDeployedRevision(service, task.revision);
  return findMembers(release, service.spec.name).some(
    ({ revision }) => findDeployedRevision(service, revision) === deployed,
  );
}

const unsettledByHistory = new WeakMap<readonly Release[], readonly ReleaseWithData[]>();
const unsettledByReleases = new WeakMap<Releases, readonly ReleaseWithData[]>();

/** The releases for whose data a node may have work. Cheap enough for every change of the state. */
export function listUnsettled({ releases }: ClusterState): readonly ReleaseWithData[] {
  if (releases === undefined) return [];
  return unsettledByReleases.getOrInsertComputed(releases, () =>
    [...releases].flatMap(([namespace, history]) =>
      unsettledByHistory.getOrInsertComputed(history, () =>
        history.flatMap((release) => {
          const { data } = release;
          return data && !isSettled(release, data) ? { ...release, namespace, data } : [];
        }),
      ),
    ),
  );
}

function isSettled(release: Release, data: ReleaseData): boolean {
  if (isSaving(data) || data.witnesses !== undefined) return false;
  return release.outcome !== "active";
}

/** The releases that have a member which waits for their restore point. */
export function listAwaitingSave(state: ClusterState): readonly ReleaseWithData[] {
  return listUnsettled(state).filter(
    (release) => isSaving(release.data) && listAtRelease(state, release).length > 0,
  );
}

export function withData(
  state: ClusterState,
  { namespace, number }: ReleaseWithData,
  data: ReleaseData,
): ClusterState {
  const history = releasesOf(state, namespace).map((release) =>
    release.number === number ? { ...release, data } : release,
  );
  return { ...state, releases: withEntry(state.releases ?? new Map(), namespace, history) };
}
