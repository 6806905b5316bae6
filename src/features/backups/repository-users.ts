// What the cluster has recorded about the volumes that share a repository.

import { isFarAhead } from "../../lib/index.ts";
import type { BackupStatus } from "../../model/state/backups/backup-status.ts";
import { volumeBackups } from "../../model/state/backups/volume-backups.ts";
import { restorePointsOf } from "../../model/state/databases/database-record.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { listSparedIds } from "../../model/state/restore-points/retention.ts";
import type { SeriesRetention } from "./retention.ts";
import { replicaOf } from "./volume-snapshot.ts";

export type MaintenanceResults = Pick<BackupStatus, "check" | "prune">;

/** One path may lead to another repository on each node. */
export function isSameRepository(a: BackupStatus, b: BackupStatus): boolean {
  return a.repository === b.repository && a.repositoryId === b.repositoryId;
}

/** The volumes of all nodes that this cluster has backed up to a repository, except lost ones. */
export function repositoryUsers(state: ClusterState, repository: BackupStatus) {
  const restoredData = (state.restores ?? []).flatMap(({ data }) => data);
  return volumeBackups(state).flatMap(({ status, ...user }) => {
    if (!status?.success || status.cluster !== state.clusterId || user.location.lost) return [];
    if (!isSameRepository(status, repository)) return [];
    const restored = restoredData.filter(({ source }) => source === user.volume);
    const needed = [...restorePointsOf(user.location.database), ...restored].map(({ id }) => id);
    const spared = [...needed, ...listSparedIds(state, user.volume)];
    return { ...user, status, success: status.success, spared };
  });
}

type Users = ReturnType<typeof repositoryUsers>;

/** Nothing of a volume expires while its backups fail. */
export function retentionsOf(users: Users, nowMs: number): readonly SeriesRetention[] {
  return users
    .filter(({ status }) => !status.failure)
    .map(({ volume, location, spec, status, success, spared }) => ({
      volume,
      replica: replicaOf(location),
      lineage: status.lineage,
      cluster: status.cluster,
      sinceMs: Math.min(success.atMs, nowMs) - spec.keepMs,
      keepMs: spec.keepMs,
      thinning: spec.thinning,
      spared,
    }));
}

/** The last check and prune by any node. */
export function latestResults(users: Users, nowMs: number): MaintenanceResults {
  const latest = (step: keyof MaintenanceResults) =>
    users
      .flatMap(({ status }) => status[step] ?? [])
      .filter(({ atMs }) => !isFarAhead(atMs, nowMs))
      .sort((a, b) => a.atMs - b.atMs)
      .at(-1);
  return { check: latest("check"), prune: latest("prune") };
}
