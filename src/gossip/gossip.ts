// The interface and options of the gossip component.

import type { Clock, Logger, NodeId, Random, ReadableCell } from "../lib/index.ts";
import type { NodeWarning } from "../model/reasons/schemas.ts";
import type { NodeSigner, PeerNetwork } from "../transport/index.ts";
import type { KnownMember } from "./member-view.ts";
import type { GossipTiming } from "./presets.ts";
import type { StateRecord } from "./record-table.ts";

export type GossipOptions = {
  readonly network: PeerNetwork;
  readonly signer: NodeSigner;
  /** The cluster's members. Claims and records of other nodes are dropped. */
  readonly admitted: ReadableCell<ReadonlySet<NodeId>>;
  /** Persists this node's incarnation. Peers ignore one that is lower than before. */
  readonly incarnation: { load(): number; save(value: number): void };
  /**
   * Monotonic time at which another component last received a message from the member. Recent
   * contact replaces a ping.
   */
  readonly lastContactMs?: (node: NodeId) => number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly timing: GossipTiming;
};

/** Tracks which members are alive and replicates the record that each one publishes. */
export interface Gossip extends AsyncDisposable {
  /** All members, this node included. */
  readonly members: ReadableCell<ReadonlyMap<NodeId, KnownMember>>;
  /** The newest record of each member, this node's own included. */
  readonly records: ReadableCell<ReadonlyMap<NodeId, StateRecord>>;
  /**
   * Replaces this node's record. Rapid changes are coalesced. An oversized body is logged and
   * dropped, and the previous record stays.
   */
  publish(body: Uint8Array): void;
  /** Returns a warning if another process uses this node's identity. */
  warnings(): readonly NodeWarning[];
  /** Lists the watched members that others can reach but this node cannot. */
  unreached(): readonly NodeId[];
  /** Announces a graceful shutdown, so that peers need not detect a failure. */
  leave(): Promise<void>;
}
