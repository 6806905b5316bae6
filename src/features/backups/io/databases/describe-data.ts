// Describes what a restore finds in a volume, and what it puts there.

import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import type { ReplacedData } from "../../../../model/state/backups/replaced-data.ts";
import type { Restore, RestoredData } from "../../../../model/state/backups/restore-record.ts";
import { clusterVersionOf } from "../../../../model/state/fsm/cluster-version.ts";
import type { ClusterNode, ClusterState } from "../../../../model/state/index.ts";
import { groupOfVolume } from "../../../../model/state/replication/groups.ts";
import type { Store } from "../../restore-plan/members.ts";
import { describeUnloadedDump, needsDump } from "../../volume-snapshot.ts";
import type { BackupContext } from "../backup-peers.ts";
import { inspectTarget } from "../backup-requests.ts";

/** The data of a restore, before its services are planned. */
export type ChosenData = {
  readonly store: Store;
  readonly data: readonly RestoredData[];
  readonly warnings: readonly string[];
  readonly scope?: string | undefined;
  /** For an undo, the data that it brings back. */
  readonly replaced?: readonly ReplacedData[];
  readonly release?: Restore["release"];
  readonly isAutomatic?: boolean;
};

const replacedDataMinVersion = 11;

export function keepsReplacedData(state: ClusterState): boolean {
  return clusterVersionOf(state) >= replacedDataMinVersion;
}

export async function describePresentData(
  context: BackupContext,
  volume: string,
  node: ClusterNode,
  options: Abortable,
) {
  const { presentData } = await inspectTarget(context, volume, node, options);
  const state = context.state.get();
  const location = locationsOfData(state, volume).find(({ nodeId }) => nodeId === node.id);
  const lineage = location?.backup?.lineage;
  const group = presentData === "kept" && groupOfVolume(state, volume)?.id;
  return {
    volume,
    node: node.name,
    ...(presentData && { hadData: true as const }),
    ...(lineage && { lineage }),
    ...(group && { group }),
  };
}

export function describeBackup({ volume: source, id, atMs }: BackupView, repository: string) {
  return { source, repository, id, atMs };
}

/** For a backup whose files are restored as they are. */
export function warnOfLiveRead(backup: BackupView, volume: string, isDatabase: boolean): string[] {
  if (needsDump(backup)) return [describeUnloadedDump(backup, volume)];
  if (backup.method !== "live" || !(isDatabase || backup.database)) return [];
  return [`backup ${backup.id} was read while in use, so check the database in ${volume}`];
}
