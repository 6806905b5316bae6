// Chooses the restore points that make way for a new one.

import type { ClusterState } from "../cluster-state.ts";
import { releasesOf } from "../releases/release.ts";
import { hasRunOnData } from "./progress.ts";
import { maxRestorePoints, type RestorePoint, type SavedData } from "./records.ts";

type Place = Pick<SavedData, "volume" | "nodeId">;

/** A restore reads it, or has been planned from it. */
export function isBeingRestored({ restores = [] }: ClusterState, { id }: RestorePoint): boolean {
  return restores.some(({ data }) => data.some(({ point }) => point === id));
}

/** The restore points of some data that may go, in the order in which they do. */
export function listExpendable(state: ClusterState, place: Place): readonly RestorePoint[] {
  const findRelease = ({ id, namespace }: RestorePoint) =>
    releasesOf(state, namespace).find(({ data }) => data?.id === id);
  const isRedundant = (point: RestorePoint) => {
    const release = findRelease(point);
    return release !== undefined && release.outcome !== "active" && !hasRunOnData(release);
  };
  const { redundant = [], useful = [] } = Object.groupBy(listPointsOf(state, place), (point) =>
    isRedundant(point) ? "redundant" : "useful",
  );
  // Attempts to repair a failed update must not push out the data from before it.
  const beforeFailure = useful.find((point) => {
    const history = releasesOf(state, point.namespace);
    const lastSuccess = history.findLast(({ outcome }) => outcome === "succeeded");
    return findRelease(point) !== undefined && point.release > (lastSuccess?.number ?? 0);
  });
  return [...redundant, ...useful].filter(
    (point) => point !== beforeFailure && !isBeingRestored(state, point),
  );
}

/** The restore points that leave room for one more of each of these places. */
export function withRoomFor(state: ClusterState, places: readonly Place[]): ClusterState {
  let next = state;
  for (const place of places) {
    const excess = Math.max(0, listPointsOf(next, place).length + 1 - maxRestorePoints);
    next = withoutRestorePoints(next, listExpendable(next, place).slice(0, excess));
  }
  return next;
}

export function withoutRestorePoints(state: ClusterState, gone: readonly RestorePoint[]) {
  if (gone.length === 0) return state;
  const { restorePoints: all = [], ...rest } = state;
  const restorePoints = all.filter((point) => !gone.includes(point));
  return restorePoints.length === 0 ? rest : { ...rest, restorePoints };
}

/** Oldest first. */
export function listPointsOf({ restorePoints = [] }: ClusterState, { volume, nodeId }: Place) {
  return restorePoints.filter(({ data }) =>
    data.some((saved) => saved.volume === volume && (saved.nodeId === nodeId || saved.group)),
  );
}

/** The ids of the snapshots or backups of a volume that their own retention has to spare. */
export function listSparedIds({ restorePoints = [] }: ClusterState, volume: string): string[] {
  return restorePoints
    .flatMap(({ data }) => data)
    .filter((saved) => saved.volume === volume && saved.kind !== "copy")
    .map(({ id }) => id);
}
