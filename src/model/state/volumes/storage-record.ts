import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import type { Protection } from "../../spec/storage/protection-spec.ts";
import type { BackupStatus } from "../backups/backup-status.ts";
import type { DatabaseRecord } from "../databases/database-record.ts";

/**
 * Storage records by name. The names of the kinds cannot collide:
 * - `volume`, and `synced` for a synced folder: the engine's volume name, `shop_data`;
 * - `path`: the absolute host path, `/srv/data`;
 * - `image`, for all anonymous volumes of a service: its key, `shop/db`.
 */
export type StorageRecords = ReadonlyMap<string, StorageRecord>;

export const storageKinds = ["volume", "synced", "path", "image"] as const;
export type StorageKind = (typeof storageKinds)[number];

/**
 * The owner and locations of some storage. The record outlives the services that use it. See
 * docs/design/storage.md.
 */
export type StorageRecord = {
  readonly kind: StorageKind;
  /** The owner. Absent for an external volume. */
  readonly namespace?: string;
  /** All replicas of all services share one location, instead of one for each slot. */
  readonly isSingle?: true;
  /** The data was moved or reset, so a copy outside `locations` is not to be trusted. */
  readonly hasOutdatedCopies?: true;
  /** How often the data was reset or replaced. If set, an outdated copy may hold unique data. */
  readonly generation?: number;
  /** It was taken over from a Compose project. */
  readonly isFromCompose?: true;
  /** For a host path, the relative mount sources that map to it, such as `./data`. */
  readonly aliases?: readonly { readonly namespace: string; readonly path: string }[];
  /** How removed services have last used it, until others take their place. */
  readonly formerUses?: readonly StorageUse[];
  /** The copies, snapshots and backups that were last declared. */
  readonly protection?: Protection;
  /** Empty before the first use, and for a volume that all nodes share. */
  readonly locations: readonly StorageLocation[];
};

/** A path in a service's container at which it writes to some storage. */
export type StorageUse = {
  /** The name of the storage record. */
  readonly name: string;
  readonly service: ServiceKey;
  /** Without its pin. */
  readonly image: string;
  readonly target: string;
  /** The storage has the files of the service's database. */
  readonly isDatabase: boolean;
};

export const lossCauses = ["missing", "node_removed", "restored"] as const;

/** Where the data of one replica slot is. */
export type StorageLocation = {
  readonly slot: number;
  /** For a host path, the persistent volume that it backs. Others may have the path elsewhere. */
  readonly volume?: string;
  readonly nodeId: NodeId;
  /** For when the node is no longer a member. */
  readonly nodeName: string;
  /** Services whose replica uses it. A removed service stays until another one takes over. */
  readonly users: readonly ServiceKey[];
  /** A writer was started on it, or it had files already. Otherwise it may be recreated. */
  readonly hasData: boolean;
  /** While set, no task starts on this location. */
  readonly lost?: (typeof lossCauses)[number];
  /** A node that imported a backup while this one was down. It takes over if this one is removed. */
  readonly replacement?: NodeId;
  readonly backup?: BackupStatus;
  readonly database?: DatabaseRecord;
} & LocationDetails;

/** The part of a location that only its node can determine. */
export type LocationDetails = {
  /** The name on the node, if the record's name is a template. */
  readonly source?: string;
  /** Changes when the directory is deleted and recreated, or its disk is unmounted. */
  readonly identity?: string;
  /** For a path: nodes that report the same id see the same files. */
  readonly shareId?: string;
  readonly imageVolumes?: readonly ImageVolume[];
};

export type ImageVolume = {
  readonly name: string;
  /** The container's name in its pod; empty for the main container. */
  readonly container: string;
  readonly target: string;
  /** See {@link LocationDetails}. */
  readonly identity?: string;
  /** The current revision does not mount it. It is remembered for a rollback. */
  readonly isDetached?: true;
};

/** For each host path that services only read, the nodes on which it has had files. */
export type ReadPaths = ReadonlyMap<string, readonly ReadCopy[]>;

/** Unlike a location, it binds no replica to its node. */
export type ReadCopy = Pick<StorageLocation, "nodeId" | "nodeName" | "identity"> & {
  readonly isMissing?: true;
};

/** The result of a node's check for a volume or host path. */
export type StorageProbe = {
  readonly name: string;
  readonly isThere: boolean;
  /** Absent if it has files, or if the daemon cannot see them. */
  readonly isEmpty?: true;
  readonly shareId?: string;
};

export type StorageClaim = { readonly name: string; readonly hasData: boolean } & LocationDetails;

/** While a node works on the files of volumes, no task runs with them on the given nodes. */
export type VolumeLock = {
  readonly id: string;
  /** The lock ends when this node goes away. */
  readonly holder: NodeId;
  /** Engine volumes, and the names of their records where those differ. */
  readonly volumes: readonly string[];
  readonly nodes: readonly NodeId[];
  /** Follows "is being": `copied from n1 to n2`. */
  readonly purpose: string;
  /** The volume group whose operation holds it. Only the end of that operation releases it. */
  readonly group?: string;
};
