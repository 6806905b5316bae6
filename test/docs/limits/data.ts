import { maxBackupBytes } from "../../../src/client/backup/backup-format.ts";
import { maxBytes as maxSyncedBytes } from "../../../src/client/backup/backup-synced-files.ts";
import { maxReserveBytes } from "../../../src/features/backups/io/release-data/point-store.ts";
import { maxBytes as maxValueBytes } from "../../../src/features/kubernetes/values/content.ts";
import {
  maxQueueBytes,
  maxQueuedChanges,
} from "../../../src/features/offline-queue/change-queue.ts";
import { maxTextLength } from "../../../src/features/pod-inputs/environment.ts";
import { maxDirectories } from "../../../src/features/volumes/io/databases/find-database.ts";
import {
  maxWholeBytes,
  maxWholeFiles,
} from "../../../src/features/volumes/io/databases/sqlite-overlay.ts";
import { maxEntries } from "../../../src/features/volumes/io/databases/walk-tree.ts";
import { pauseLimitMs } from "../../../src/features/volumes/pause-together.ts";
import { formatBytes, formatDuration, formatSeconds } from "../../../src/lib/units.ts";
import {
  maxCopies,
  maxKeptSnapshots,
  minBackupKeepMs,
  minIntervalMs,
} from "../../../src/model/spec/storage/protection-defaults.ts";
import { maxDataRules } from "../../../src/model/state/backups/cluster-backup.ts";
import {
  maxReplacedCopies,
  replacedDataKeptMs,
} from "../../../src/model/state/backups/replaced-data.ts";
import { maxClaimsPerSet } from "../../../src/model/state/claims/claims.ts";
import { maxPoolsPerNode } from "../../../src/model/state/replication/replication-report.ts";
import {
  maxPlainCopyBytes,
  maxRestorePoints,
  restorePointMaxAgeMs,
} from "../../../src/model/state/restore-points/records.ts";

const count = (value: number) => value.toLocaleString("en-US");

export const limits: readonly (readonly [what: string, limit: string])[] = [
  ["Copies of a replicated volume, including the primary's", count(maxCopies)],
  ["Shortest time between two transfers to a standby", formatSeconds(minIntervalMs)],
  ["Hourly, daily or weekly snapshots of a volume", `${count(maxKeptSnapshots)} of each`],
  ["Pools on one node", count(maxPoolsPerNode)],
  ["Pause of a project for a backup, or of a database for an export", formatSeconds(pauseLimitMs)],
  [
    "Files of a database that is copied in such a pause",
    `about 35,000, depending on the processor. With more, it is dumped. One without a dump tool may have ${count(maxEntries)}, if it writes only to a few`,
  ],
  [
    "Directories of a volume that are searched for a database",
    `the ${count(maxDirectories)} nearest to its root`,
  ],
  [
    "Other files of a volume that are copied in such a pause",
    `${count(maxWholeFiles)} files and ${formatBytes(maxWholeBytes)}. If there are more, they are held by hard links`,
  ],
  ["Names that the cluster's backup includes or excludes", count(maxDataRules)],
  [
    "Data that restores have replaced, for each volume",
    `${maxReplacedCopies} copies, each for ${formatDuration(replacedDataKeptMs)}`,
  ],
  [
    "Restore points of releases, for each volume",
    `${maxRestorePoints}, each for ${formatDuration(restorePointMaxAgeMs)}`,
  ],
  [
    "Volume that is copied for a restore point",
    `${count(maxEntries)} files, and ${formatBytes(maxPlainCopyBytes)} on a disk without reflinks`,
  ],
  [
    "Free space below which a node deletes its restore points",
    `${formatBytes(maxReserveBytes)}, or a tenth of a smaller disk`,
  ],
  ["Shortest retention of backups", formatDuration(minBackupKeepMs)],
  [
    "Size of a backup file",
    `${formatBytes(maxBackupBytes)}, of which ${formatBytes(maxSyncedBytes)} may be synced files`,
  ],
  ["Claims that Skein creates for one StatefulSet", count(maxClaimsPerSet)],
  ["Size of a ConfigMap or a Kubernetes Secret", formatBytes(maxValueBytes)],
  ["Size of a pod's environment variable", formatBytes(maxTextLength)],
  [
    "Changes that a node queues without a quorum",
    `${count(maxQueuedChanges)} changes and ${formatBytes(maxQueueBytes)}`,
  ],
];
