// Finds the data that belongs to an earlier release.

import { serviceKey } from "../../../lib/index.ts";
import { listReplacedData, type ReplacedData } from "../backups/replaced-data.ts";
import type { ClusterState } from "../cluster-state.ts";
import { isUpdate, releasesOf } from "../releases/release.ts";
import type { Release } from "../releases/release-record.ts";
import { nodeName } from "../task-name.ts";
import { findRestorePoint, hasRunOnData } from "./progress.ts";
import type { RestorePoint } from "./records.ts";
import { listChangeableData } from "./release-data.ts";

export type DataSources = {
  /** The later releases whose versions have run on the present data, oldest first. */
  readonly releases: readonly Release[];
  /** The first of them that nothing takes back. The data cannot return then. */
  readonly gap: Release | undefined;
  /** Each has only the data that no earlier source has. */
  readonly points: readonly RestorePoint[];
  /** What one restore has replaced. */
  readonly replaced: readonly ReplacedData[];
  /** The volumes that a release could not save. They stay as they are. */
  readonly unsaved: readonly string[];
};

/** Each volume comes from the first release after the target that could change it. */
export function findDataSources(state: ClusterState, namespace: string, target: number) {
  const releases = listChanges(releasesOf(state, namespace), target);
  const points: RestorePoint[] = [];
  const unsaved = new Set<string>();
  const taken = new Set<string>();
  const take = (volume: string, node: string) => {
    const place = `${node} ${volume}`;
    const isFirst = !taken.has(place) && !unsaved.has(volume);
    taken.add(place);
    return isFirst;
  };
  let replaced: readonly ReplacedData[] = [];
  let gap: Release | undefined;
  for (const release of releases) {
    const point = findRestorePoint(state, release.data?.id);
    const kept = listReplacedData(state).filter(
      // A deploy may name any id.
      ({ id, scope, service }) =>
        id === release.restore && (scope === namespace || service?.startsWith(`${namespace}/`)),
    );
    const isCovered = () =>
      taken.size > 0 && listPlaces(state, namespace, release).isSubsetOf(taken);
    if (point === undefined && kept.length === 0 && !isCovered()) gap ??= release;
    const data = point?.data.filter(({ volume, nodeId }) => take(volume, nodeName(state, nodeId)));
    if (point && data?.length) points.push({ ...point, data });
    const first = kept.filter(({ volume, node }) => take(volume, node));
    // A restore brings back what only one other has replaced.
    if (first.length > 0 && replaced.length > 0) gap ??= release;
    if (first.length > 0) replaced = first;
    const volumes = new Set([...points.flatMap((each) => each.data), ...replaced].map(toVolume));
    for (const { volume } of release.data?.unsaved ?? [])
      if (!volumes.has(volume)) unsaved.add(volume);
  }
  gap ??= releases.length === 0 ? undefined : findUnrecorded(state, namespace, target);
  return { releases, gap, points, replaced, unsaved: [...unsaved] } satisfies DataSources;
}

/** What the members of a release can change now, each as `NODE VOLUME`. */
function listPlaces(state: ClusterState, namespace: string, { members, restore }: Release) {
  const services = members
    .filter(({ changesData }) => changesData || restore !== undefined)
    .flatMap(({ name }) => state.services.get(serviceKey(namespace, name)) ?? []);
  const data = listChangeableData(state, services);
  return new Set(data.map(({ nodeId, volume }) => `${nodeName(state, nodeId)} ${volume}`));
}

function toVolume({ volume }: { readonly volume: string }): string {
  return volume;
}

function listChanges(history: readonly Release[], target: number): readonly Release[] {
  const later = history.filter(({ number }) => number > target);
  // The undo of an undo names the first return as its source.
  const returns = new Set([target]);
  for (const { restore, source, number } of later)
    if (restore && source !== undefined && returns.has(source)) returns.add(number);
  const returned = later.findLastIndex(({ number }) => returns.has(number));
  return later.slice(returned + 1).filter((release) => release.restore || hasRunOnData(release));
}

/** An update under 0.6, which did not record whether it could change data. */
function findUnrecorded(state: ClusterState, namespace: string, target: number) {
  return releasesOf(state, namespace).find(
    ({ number, members }) =>
      number > target && members.some((member) => isUpdate(member) && !member.settings),
  );
}

/** The last release that succeeded before this one. */
export function findOldSide(state: ClusterState, namespace: string, number: number) {
  return releasesOf(state, namespace).findLast(
    (release) => release.number < number && release.outcome === "succeeded",
  );
}

/**
 * The release to which a project returns with its data by default. After a rollback that has left
 * the data, that is the same release again.
 */
export function findDefaultTarget(state: ClusterState, namespace: string): number | undefined {
  const newest = releasesOf(state, namespace).at(-1);
  if (newest === undefined) return undefined;
  const { source, restore, number } = newest;
  const isHalfDone = source !== undefined && restore === undefined;
  if (isHalfDone && findDataSources(state, namespace, source).releases.length > 0) return source;
  return findOldSide(state, namespace, number)?.number;
}
