// The replicator's dependencies, including the calls from a primary to its standbys.

import type { ExpiryClock } from "../../../lib/expiry-clock.ts";
import type { Abortable, Clock, Logger, NodeId, ReadableCell } from "../../../lib/index.ts";
import type { ClusterState, Observations, Outcome } from "../../../model/state/index.ts";
import type { GroupCommand } from "../../../model/state/replication/group-commands.ts";
import type { ReplicationHost } from "../host.ts";
import type { PoolStore, Snapshot } from "../pool.ts";

export type GroupEpoch = { readonly group: string; readonly epoch: number };

export type PrepareRequest = GroupEpoch & {
  /** The uuids of all standbys' bases. Every copy keeps them, since it may become the primary. */
  readonly bases: readonly string[];
};

export type SnapshotList = {
  readonly uuids: readonly string[];
  /** The newest snapshot of the present epoch. */
  readonly newest?: Snapshot | undefined;
};

export type TransferRequest = GroupEpoch & {
  readonly snapshot: Snapshot;
  /** The uuid of a snapshot that both nodes have. Absent for a full copy. */
  readonly base?: string | undefined;
  /** The uuid of a snapshot that the standby is to keep, since the primary may lack its writes. */
  readonly diverged?: string | undefined;
  /** The size of a full copy. */
  readonly dataBytes?: number | undefined;
};

/** `peer` is the standby for the caller, and the authenticated caller for the standby. */
export interface ReplicationPeers {
  /** Lists the standby's snapshots. */
  prepare(peer: NodeId, request: PrepareRequest, options: Abortable): Promise<SnapshotList>;
  /** Resolves once the snapshot is durable on the standby. */
  transfer(
    peer: NodeId,
    request: TransferRequest,
    stream: AsyncIterable<Uint8Array>,
    options: Abortable,
  ): Promise<void>;
}

export type ReplicatorDeps = {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly store: PoolStore;
  readonly host: ReplicationHost;
  readonly peers: ReplicationPeers;
  readonly clock: Clock;
  readonly expiryClock: ExpiryClock;
  readonly logger: Logger;
  readonly submit: (command: GroupCommand, options: Abortable) => Promise<Outcome>;
  /** Resolves once `state` has everything that was committed before the call. */
  readonly barrier: (options: Abortable) => Promise<unknown>;
};
