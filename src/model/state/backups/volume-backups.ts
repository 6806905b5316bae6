// Lists the data that has off-site backups, and says when a backup is overdue.

import type { NodeId } from "../../../lib/index.ts";
import { filterIndex } from "../../../lib/map-index.ts";
import { backupSecretsOf, nextDueMs, parseCron } from "../../spec/index.ts";
import type { BackupSpec } from "../../spec/storage/protection-spec.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { protectionOf } from "../replication/desired-groups.ts";
import { recordNameOf } from "../volumes/engine-volumes.ts";
import { locationSlot, storageOf } from "../volumes/storage.ts";
import { allStorageMounts } from "../volumes/storage-mounts.ts";
import type { StorageLocation } from "../volumes/storage-record.ts";
import type { BackupStatus } from "./backup-status.ts";

/** The data of a volume on one node, for which a service or claim asks for backups. */
export type VolumeBackup = {
  /** The name on its node. */
  readonly volume: string;
  /** It may be lost. */
  readonly location: StorageLocation;
  readonly spec: BackupSpec;
  /** Absent until its node has seen `spec.repository`. */
  readonly status: BackupStatus | undefined;
};

/** The time that a backup has for its upload and its retries. */
const graceMs = 3_600_000;
const cache = new WeakMap<ClusterState, readonly VolumeBackup[]>();

const withBackups = filterIndex(({ spec }: Service) => backupSecretsOf(spec).length > 0);

/** Cheap enough for every change of the state. */
export function mayHaveBackups(state: ClusterState): boolean {
  return (
    withBackups(state.services).size > 0 ||
    recordsOf(state, "volume")
      .values()
      .some(({ record }) => record.backup)
  );
}

export function mountsWithBackup(state: ClusterState) {
  if (!mayHaveBackups(state)) return [];
  return allStorageMounts(state).flatMap((mount) => {
    const service = state.services.get(mount.service);
    const spec = service && protectionOf(service.spec, mount).backup;
    return spec && mount.kind === "volume" ? { mount, spec } : [];
  });
}

/** A volume's backup settings, whether or not it has data. */
export function backupSpecOf(state: ClusterState, volume: string): BackupSpec | undefined {
  const name = recordNameOf(state, volume);
  return mountsWithBackup(state).find(({ mount }) => mount.name === name)?.spec;
}

export function volumeBackups(state: ClusterState): readonly VolumeBackup[] {
  return cache.getOrInsertComputed(state, () => {
    const found = new Map<string, VolumeBackup>();
    for (const { mount, spec } of mountsWithBackup(state)) {
      const record = storageOf(state).get(mount.name);
      for (const location of record?.locations ?? []) {
        if (!location.hasData || location.slot !== locationSlot(record, mount)) continue;
        const { source: volume = mount.name, backup, nodeId } = location;
        const status = backup?.repository === spec.repository ? backup : undefined;
        // Replicas on one node share the volume.
        found.getOrInsert(`${volume} ${nodeId}`, { volume, location, spec, status });
      }
    }
    return [...found.values()];
  });
}

/** The secrets of the volumes that a node has, or receives under a lock. */
export function backupSecretsOn(state: ClusterState, node: NodeId): readonly string[] {
  const own = volumeBackups(state).filter(({ location }) => location.nodeId === node);
  const locked = (state.volumeLocks ?? [])
    .filter(({ nodes }) => nodes.includes(node))
    .flatMap(({ volumes }) => volumes.flatMap((volume) => backupSpecOf(state, volume) ?? []));
  return [...own.map(({ spec }) => spec), ...locked].map(({ secret }) => secret);
}

/** Whether a backup was due more than an hour ago, and none has succeeded since. */
export function isOverdue(
  { cron, timezone }: Pick<BackupSpec, "cron" | "timezone">,
  status: Pick<BackupStatus, "sinceMs" | "success"> | undefined,
  nowMs: number,
): boolean {
  const parsed = parseCron(cron);
  if (status === undefined || parsed.kind !== "valid") return false;
  const dueMs = nextDueMs(parsed.cron, timezone, status.success?.atMs ?? status.sinceMs);
  return dueMs !== undefined && nowMs > dueMs + graceMs;
}
