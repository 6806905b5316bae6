// Detects that a primary's pool went back in time, as when an older disk image was put back.

import type { Abortable, NodeId } from "../../../lib/index.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import { fanOut } from "../../../transport/index.ts";
import type { Pool, Snapshot } from "../pool.ts";
import type { ReplicatorDeps, SnapshotList } from "./deps.ts";

/** A standby that is down delays a daemon's first start of a task by this much. */
const timeoutMs = 3_000;

/** Only the primary takes an epoch's snapshots, and it keeps the last, so no standby has a later one. */
export class RollbackDetector {
  readonly #deps: ReplicatorDeps;
  readonly #newest = new Map<NodeId, Snapshot | undefined>();
  /** The standbys that an earlier daemon sent to, until their newest snapshot is found here. */
  #unverified: Set<NodeId> | undefined;

  constructor(deps: ReplicatorDeps) {
    this.#deps = deps;
  }

  /** No standby is ahead of writable data that this daemon has created. */
  onLiveCreated(): void {
    this.#unverified = new Set();
  }

  record(node: NodeId, pool: Pool, { newest }: SnapshotList): void {
    this.#newest.set(node, newest);
    if (newest === undefined || pool.snapshots().some(({ uuid }) => uuid === newest.uuid))
      this.#unverified?.delete(node);
  }

  /** A standby with later data than the pool. Asks them at first, and for as long as there is one. */
  async findStandbyAhead(pool: Pool, group: VolumeGroup, { signal }: Abortable) {
    const { peers, clock } = this.#deps;
    const { id, epoch, standbys } = group;
    const sequenceOf = (snapshot?: Snapshot) => (snapshot?.epoch === epoch ? snapshot.sequence : 0);
    const isAhead = (node: NodeId) =>
      sequenceOf(this.#newest.get(node)) > sequenceOf(pool.snapshots().at(-1));
    if (this.#unverified !== undefined && !standbys.some(isAhead)) return undefined;
    const request = { group: id, epoch, bases: pool.snapshots().map(({ uuid }) => uuid) };
    const { results } = await fanOut(
      standbys,
      (node, limit) => peers.prepare(node, request, limit),
      {
        clock,
        signal,
        timeoutMs,
      },
    );
    signal.throwIfAborted();
    this.#unverified ??= new Set(standbys);
    for (const [node, list] of results) this.record(node, pool, list);
    return standbys.find(isAhead);
  }

  /**
   * The uuid of a standby's snapshot that the pool should have as its base, but lacks. Nothing else
   * shows a rollback once the pool has overtaken a standby that was down.
   */
  findDiverged(node: NodeId): string | undefined {
    return this.#unverified?.has(node) ? this.#newest.get(node)?.uuid : undefined;
  }
}
