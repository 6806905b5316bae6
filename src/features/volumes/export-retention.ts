// Decides which archives of a volume's scheduled exports are rotated out.

import type { StorageState } from "../../agent/runtime/index.ts";
import { type ClusterState, recordNameOf, storageOf } from "../../model/state/index.ts";

/** A scheduled export of one volume on one node. */
export type ExportArchive = {
  /** From {@link dataLineage}. Absent in archives of version 0.2, which count as their successor's. */
  readonly lineage?: string | undefined;
  readonly isEmpty: boolean;
  readonly bytes: number;
};

/** Bounds the archives of a volume that shrinks regularly, such as a spool. */
const maxKeptDrops = 3;

/** Changes when a volume's data starts over: by a reset, a restore, or a new directory. */
export function dataLineage(
  state: ClusterState,
  volume: string,
  probe: StorageState | undefined,
): string {
  const { generation = 0 } = storageOf(state).get(recordNameOf(state, volume)) ?? {};
  return [state.clusterId, generation, probe?.identity ?? ""].join("/");
}

/**
 * The archives that rotation may delete, given the newest first. An archive only supersedes those
 * of its own lineage. Where the data was emptied or halved in place, the archive before the drop
 * stays, and so does the one after it, by which the next rotation finds the drop again.
 */
export function expiredArchives<Archive extends ExportArchive>(
  archives: readonly Archive[],
  keep: number,
): readonly Archive[] {
  const end = archives.findIndex(({ lineage }) => lineage && lineage !== archives[0]?.lineage);
  const current = end === -1 ? archives : archives.slice(0, end);
  const drops = current.flatMap((after, i) => {
    const before = current[i + 1];
    const isDrop = before && !before.isEmpty && (after.isEmpty || after.bytes < before.bytes / 2);
    return isDrop ? [[before, after]] : [];
  });
  const kept = drops.slice(0, maxKeptDrops).flat();
  return current.slice(keep).filter((archive) => !kept.includes(archive));
}
