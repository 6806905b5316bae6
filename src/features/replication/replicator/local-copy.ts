// This node's copy of a volume group: what the loops and callers that use its pool share.

import {
  type Abortable,
  Cell,
  CodedError,
  codeOf,
  type NodeId,
  type ReadableCell,
  selectChanges,
  type Watchable,
} from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { listRestoreSnapshots } from "../../../model/state/databases/restore-points.ts";
import { nodeName } from "../../../model/state/index.ts";
import { type GroupChange, updateGroup } from "../../../model/state/replication/group-commands.ts";
import { groupsOf, snapshotName } from "../../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import type { PinnedSnapshot } from "../local-pools.ts";
import type { Pool, Snapshot } from "../pool.ts";
import type { ReplicatorDeps } from "./deps.ts";
import { planRetention } from "./retention.ts";
import { RollbackDetector } from "./rollback-detector.ts";
import { findHead, isAhead, roleOf } from "./rules.ts";

export class LocalCopy {
  readonly deps: ReplicatorDeps;
  readonly id: string;
  /**
   * Whether this daemon has reached the quorum. Until then its state may be older than its pools,
   * which it therefore only mounts and grows.
   */
  readonly isCurrent: ReadableCell<boolean>;
  readonly groupChanges: Watchable;
  readonly rollbacks: RollbackDetector;
  /** The snapshot that was last taken or received. */
  readonly added = new Cell<Snapshot | undefined>(undefined);
  /** The uuids of the standbys' bases. After a restart, any snapshot may be one. */
  bases: readonly string[] | undefined;
  readonly #mutex = new Semaphore(1);
  readonly #pins = new Set<PinnedSnapshot>();
  #deleting: readonly Snapshot[] = [];

  constructor(deps: ReplicatorDeps, id: string, isCurrent: ReadableCell<boolean>) {
    this.deps = { ...deps, logger: deps.logger.child({ group: id }) };
    this.id = id;
    this.rollbacks = new RollbackDetector(deps);
    this.isCurrent = isCurrent;
    this.groupChanges = selectChanges(deps.state, (state) => [groupsOf(state).get(id)]);
  }

  group(): VolumeGroup | undefined {
    return groupsOf(this.deps.state.get()).get(this.id);
  }

  nodeName(node: NodeId = this.deps.self): string {
    return nodeName(this.deps.state.get(), node);
  }

  /** The subject of a message about the pool. */
  describe(): string {
    return `The pool of ${this.group()?.volumes.join(", ") || this.id} on ${this.nodeName()}`;
  }

  /** Serializes changes to the pool. */
  lock(options: Abortable): Promise<Disposable> {
    return this.#mutex.acquire(options);
  }

  open(options: Abortable): Promise<Pool | undefined> {
    return this.deps.store.open(this.id, options);
  }

  /** Treats a broken pool as missing. */
  async openIntact(options: Abortable): Promise<Pool | undefined> {
    try {
      return await this.open(options);
    } catch (error) {
      if (codeOf(error) === "pool_broken") return undefined;
      throw error;
    }
  }

  /** Opens the pool with the writable data of the group's epoch. */
  async openLive(group: VolumeGroup, options: Abortable): Promise<Pool> {
    const pool = await this.open(options);
    this.requireNotAhead(pool, group);
    if (pool?.liveEpoch() === group.epoch) {
      await this.requireNotRolledBack(pool, group, options);
      return pool;
    }
    throw new CodedError(
      "pool_broken",
      `${this.describe()} ${pool ? "lacks the current data" : "is missing"}. Fail over to a standby, or restore a backup.`,
    );
  }

  async requireNotRolledBack(pool: Pool, group: VolumeGroup, options: Abortable): Promise<void> {
    const standby = await this.rollbacks.findStandbyAhead(pool, group, options);
    if (standby === undefined) return;
    throw new CodedError(
      "pool_broken",
      `${this.describe()} is older than its copy on ${this.nodeName(standby)}, so its disk was rolled back. Fail over to that standby.`,
    );
  }

  requireNotAhead(pool: Pool | undefined, group: VolumeGroup): void {
    if (pool === undefined || !isAhead(pool, group)) return;
    throw new CodedError(
      "conflict",
      `${this.describe()} is newer than the cluster's state, and is left as it is. To use its data, fail over to it or, if the volume has a primary, restore its newest snapshot.`,
    );
  }

  /** The snapshots that can be pinned. */
  snapshots(pool: Pool | undefined): readonly Snapshot[] {
    const isDeleting = ({ uuid }: Snapshot) => this.#deleting.some((each) => each.uuid === uuid);
    return pool?.snapshots().filter((each) => !isDeleting(each)) ?? [];
  }

  pin(pool: Pool, snapshot: Snapshot): PinnedSnapshot {
    if (!this.snapshots(pool).some(({ uuid }) => uuid === snapshot.uuid))
      throw this.missingSnapshot(snapshotName(snapshot));
    const pin: PinnedSnapshot = {
      snapshot,
      pathOf: (volume) => pool.pathOf(volume, snapshot),
      [Symbol.dispose]: () => void this.#pins.delete(pin),
    };
    this.#pins.add(pin);
    return pin;
  }

  missingSnapshot(name: string): Error {
    return new CodedError(
      "not_found",
      `${this.describe()} has no snapshot ${name}. List the snapshots, and choose another.`,
    );
  }

  /** Pins a snapshot of the present data. It takes a new one only if there are changes, or a hold. */
  async capture(group: VolumeGroup, hold: "manual" | undefined, options: Abortable) {
    using _lock = await this.lock(options);
    const pool = await this.openLive(group, options);
    await this.requireComplete(group.volumes, options);
    const head = findHead(pool, group);
    if (head && !hold && !(await pool.hasChanges(options))) return this.pin(pool, head);
    const snapshot = await pool.snapshot({ atMs: this.deps.clock.now(), hold }, options);
    // An import may have begun meanwhile. Retention would keep its partial files as history.
    await this.requireComplete(group.volumes, options).catch(async (error: unknown) => {
      await pool.deleteSnapshots([snapshot], options);
      throw error;
    });
    this.added.set(snapshot);
    return this.pin(pool, snapshot);
  }

  async requireComplete(volumes: readonly string[], options: Abortable): Promise<void> {
    for (const volume of volumes) {
      if (!(await this.deps.host.isIncomplete(volume, options))) continue;
      throw new CodedError(
        "conflict",
        `An import into volume ${volume} on ${this.nodeName()} has not finished. Wait for it, or repeat it.`,
      );
    }
  }

  /** The snapshots from before updates of a database. */
  restorePoints(pool: Pool): readonly Snapshot[] {
    const names = listRestoreSnapshots(this.deps.state.get(), this.group()?.volumes ?? []);
    return pool.snapshots().filter((snapshot) => names.includes(snapshotName(snapshot)));
  }

  /** Deletes a selection of the snapshots that nothing requires. */
  async prune(
    select: (plan: ReturnType<typeof planRetention>) => readonly Snapshot[],
    options: Abortable,
  ): Promise<void> {
    using _lock = await this.lock(options);
    const [pool, group] = [await this.open(options), this.group()];
    if (pool === undefined || group === undefined || !this.isCurrent.get()) return;
    const held = [...this.#pins].map(({ snapshot }) => snapshot);
    const pinned = [...held, ...this.restorePoints(pool)].map(({ uuid }) => uuid);
    const known = roleOf(group, this.deps.self) === undefined ? [] : this.bases;
    const bases = known ?? pool.snapshots().map(({ uuid }) => uuid);
    const expiryNowMs = this.deps.expiryClock.now();
    this.#deleting = select(planRetention(pool, group, { pinned, bases }, expiryNowMs));
    try {
      if (this.#deleting.length > 0) await pool.deleteSnapshots(this.#deleting, options);
    } finally {
      this.#deleting = [];
    }
  }

  /** Deletes the pool. The caller holds the lock. */
  async remove(options: Abortable): Promise<void> {
    const { host, store, logger } = this.deps;
    const pool = await this.openIntact(options);
    const known = [this.group(), ...this.snapshots(pool)].flatMap((each) => each?.volumes ?? []);
    await host.releaseVolumes(this.id, [...new Set(known)], options);
    if (this.#pins.size > 0)
      throw new CodedError(
        "conflict",
        `${this.describe()} is being read. Wait for the backup or export.`,
      );
    await store.remove(this.id, options);
    logger.info({}, "deleted a pool");
  }

  /** If this throws, the change may still be committed later. */
  async commit(group: VolumeGroup, change: GroupChange, { signal }: Abortable): Promise<void> {
    signal.throwIfAborted();
    const outcome = await this.deps.submit(updateGroup(group, change), { signal });
    if (outcome.kind === "rejected") throw new CodedError(outcome.code, outcome.message);
  }
}
