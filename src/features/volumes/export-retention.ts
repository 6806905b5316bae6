// Decides which archives of a volume's scheduled exports are rotated out.

import type { StorageState } from "../../agent/runtime/index.ts";
import { selectAroundDrops } from "../../model/spec/storage/retention.ts";
import { type ClusterState, recordNameOf, storageOf } from "../../model/state/index.ts";

/** A scheduled export of one volume on one node. */
export type ExportArchive = {
  /** From {@link dataLineage}. Absent in archives of 0.2, which count as their successor's. */
  readonly lineage?: string | undefined;
  /** Counts the exports of its volume and node. Absent in archives from before 0.5. */
  readonly sequence?: number | undefined;
  readonly isEmpty: boolean;
  readonly bytes: number;
};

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
 * stays.
 */
export function expiredArchives<Archive extends ExportArchive>(
  archives: readonly Archive[],
  keep: number,
): readonly Archive[] {
  const end = archives.findIndex(({ lineage }) => lineage && lineage !== archives[0]?.lineage);
  const current = end === -1 ? archives : archives.slice(0, end);
  const kept = selectAroundDrops(current.toReversed());
  return current.slice(keep).filter((archive) => !kept.includes(archive));
}
