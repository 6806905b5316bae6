import type { NodeId, TaskId } from "../../../lib/index.ts";
import type { BackupStatus } from "../backups/backup-status.ts";
import type { RestorePoint, RestorePointFailure } from "../databases/database-record.ts";
import type { VolumeGroup } from "../replication/volume-group.ts";
import type { ImageVolume, StorageClaim, StorageKind, StorageRecord } from "./storage-record.ts";

/** The commands that change storage records. */
export type StorageCommand =
  /** Binds storage to a task's node. The node commits this before it starts the container. */
  | {
      readonly kind: "claim_storage";
      readonly taskId: TaskId;
      readonly claims: readonly StorageClaim[];
    }
  /** A node reports whether it still has the data of its locations. */
  | {
      readonly kind: "mark_storage";
      readonly name: string;
      readonly nodeId: NodeId;
      readonly isMissing: boolean;
      /** For volumes and paths whose identity is not recorded, as after a move. */
      readonly identities?: readonly { readonly source: string; readonly identity: string }[];
    }
  /** A node reports whether a read-only host path has its files, or an operator abandons them. */
  | {
      readonly kind: "mark_read_path";
      readonly name: string;
      readonly nodeId: NodeId;
      readonly status: "present" | "missing" | "abandoned";
      readonly identity?: string;
    }
  /** Sets the status of the off-site backups of a node's data. */
  | {
      readonly kind: "record_backup";
      readonly name: string;
      readonly nodeId: NodeId;
      /** The lineage that the data is expected to have now. */
      readonly lineage?: string;
      readonly status: BackupStatus;
    }
  /** Records an attempt to save a database's data before an update, or the id of a copy that expires. */
  | {
      readonly kind: "record_restore_point";
      readonly name: string;
      readonly nodeId: NodeId;
      readonly result: RestorePoint | RestorePointFailure | { readonly expired: string };
    }
  /** Discards the locations on these nodes, so that their users start empty. Deletes no files. */
  | { readonly kind: "reset_storage"; readonly name: string; readonly nodes: readonly NodeId[] }
  /** Makes the files on a node the authoritative copy. */
  | {
      readonly kind: "adopt_storage";
      readonly name: string;
      readonly nodeId: NodeId;
      /** The node whose locations move. Absent: the first free slot gets a location. */
      readonly from?: NodeId;
      /** `storageKind` and `namespace` apply only to a new record. */
      readonly storageKind?: StorageKind;
      readonly namespace?: string;
      readonly isSingle?: true;
      readonly isFromCompose?: true;
      readonly imageVolumes?: readonly ImageVolume[];
    }
  /** Makes a namespace's relative mount source stand for the host path `name`, or for none. */
  | {
      readonly kind: "alias_storage";
      readonly namespace: string;
      readonly path: string;
      /** The host path that it is expected to stand for now. */
      readonly from?: string;
      readonly name?: string;
    }
  /** Ends the copies and backups that no service or persistent volume declares any more. */
  | { readonly kind: "unprotect_storage"; readonly name: string }
  /** Adds the records of a backup, unless the cluster has its own location for that name. */
  | {
      readonly kind: "restore_storage";
      readonly records: readonly (StorageRecord & { readonly name: string })[];
      readonly groups?: readonly VolumeGroup[];
    };
