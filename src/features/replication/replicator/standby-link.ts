// Ships a primary's snapshots to one standby, one at a time, and measures that standby's lag.

import {
  type Abortable,
  abortOnDispose,
  assert,
  Cell,
  type Controller,
  messageOf,
  type NodeId,
  onAbort,
  type ReadableCell,
  selectChanges,
  startController,
  Wakeup,
} from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { availabilityOf } from "../../../model/state/index.ts";
import { compareSnapshots } from "../../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import type { Pool, Snapshot } from "../pool.ts";
import type { LocalCopy } from "./local-copy.ts";
import { selectHistory } from "./retention.ts";
import { chooseBase, findPromotable, isWritable } from "./rules.ts";

/** The result of a cycle. */
export type Checkpoint = {
  readonly serial: number;
  readonly snapshot: Snapshot;
  /**
   * The snapshot has every write before this monotonic time. A cycle that finds no changes advances
   * it, so a standby of an idle volume stays caught up even while it is unreachable.
   */
  readonly coverage: { untilMs: number };
};

type Transfer = {
  readonly sinceMs: number;
  readonly totalBytes: number | undefined;
  sentBytes: number;
};

/** How long an operation waits for a standby whose attempts fail, or that makes no progress. */
export type LinkTimeouts = { readonly failingMs: number; readonly stalledMs: number };

/** A standby that has just returned refuses calls until its daemon has started. */
const startup = { timeoutMs: 15_000, retryMs: 500 };
/** A transfer that has sent this much is worth resuming after a partition. */
const resumableBytes = 64 * 1024 ** 2;

export class StandbyLink implements AsyncDisposable {
  /** The uuids of the snapshots from which the next transfer may start. */
  readonly bases: Cell<readonly string[]>;
  transfer: Transfer | undefined;
  readonly #copy: LocalCopy;
  readonly #node: NodeId;
  readonly #epoch: number;
  readonly #checkpoint: ReadableCell<Checkpoint | undefined>;
  readonly #loop: Controller;
  readonly #unsubscribe: () => void;
  readonly #passEnded = new Wakeup();
  /** `#passEnded` has one waiter at a time. */
  readonly #waiter = new Semaphore(1);
  /** The last checkpoint that the standby has confirmed. Undefined while that is unknown. */
  #confirmed: Checkpoint | "none" | undefined;
  /** The older snapshots that were sent. The standby's retention may have deleted them since. */
  #backfilled = new Set<string>();
  #hasBacklog = false;
  #attempt: AbortController | undefined;
  #returnedAtMs = Number.NEGATIVE_INFINITY;
  #failuresInRow = 0;
  #succeededAtMs = Number.NEGATIVE_INFINITY;
  #progressAtMs = Number.NEGATIVE_INFINITY;
  #failedAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    copy: LocalCopy,
    target: { readonly node: NodeId; readonly epoch: number; readonly bases: readonly string[] },
    checkpoint: ReadableCell<Checkpoint | undefined>,
  ) {
    const { observations, clock, logger } = copy.deps;
    this.#copy = copy;
    this.#node = target.node;
    this.#epoch = target.epoch;
    this.#checkpoint = checkpoint;
    this.bases = new Cell(target.bases);
    this.#loop = startController({
      clock,
      logger: logger.child({ standby: target.node }),
      watch: [checkpoint],
      resyncMs: 10_000,
      retryMaxMs: 10_000,
      failureMessage: "replicating to a standby failed",
      reconcile: (options) => this.#runAttempt(options),
    });
    const presenceChanges = selectChanges(observations, () => [this.#presence()]);
    this.#unsubscribe = presenceChanges.subscribe(() => this.#onPresenceChange());
  }

  /** Why the last attempt failed, unless another is making progress. */
  get failure(): string | undefined {
    const isRecovering = this.transfer && this.#progressAtMs - this.transfer.sinceMs > 2_000;
    return isRecovering ? undefined : this.#loop.failure;
  }

  /** The age of the oldest write that the standby may lack. Infinite without a copy. */
  lagMs(): number | undefined {
    if (this.#confirmed === undefined) return undefined;
    if (this.#confirmed === "none") return Number.POSITIVE_INFINITY;
    return this.#copy.deps.clock.monotonic() - this.#confirmed.coverage.untilMs;
  }

  /** Waits until the standby has confirmed this checkpoint or a later one. */
  async awaitCheckpoint(
    { serial }: Checkpoint,
    timeouts: LinkTimeouts,
    { signal }: Abortable,
  ): Promise<void> {
    using _turn = await this.#waiter.acquire({ signal });
    const { clock } = this.#copy.deps;
    const startMs = clock.monotonic();
    const subject = `The transfer to ${this.#copy.nodeName(this.#node)}`;
    this.#loop.retryNow();
    while (
      typeof this.#confirmed !== "object" ||
      this.#confirmed.serial < serial ||
      this.#hasBacklog
    ) {
      const sinceMs = Math.max(startMs, this.#succeededAtMs);
      if (this.#loop.failure !== undefined && this.#failedAtMs - sinceMs > timeouts.failingMs)
        throw new Error(`${subject} failed: ${this.#loop.failure}`);
      if (clock.monotonic() - Math.max(sinceMs, this.#progressAtMs) > timeouts.stalledMs) {
        throw new Error(
          `${subject} made no progress for ${formatSeconds(timeouts.stalledMs)}. Check that node's disk and network.`,
        );
      }
      this.#passEnded.reset();
      await this.#passEnded.wait(clock, { atMostMs: 1_000, signal });
      signal.throwIfAborted();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#unsubscribe();
    await this.#loop[Symbol.asyncDispose]();
  }

  #presence(): "up" | "ended" | "unreachable" {
    const availability = availabilityOf(this.#copy.deps.observations.get().members.get(this.#node));
    if (availability === undefined) return "unreachable";
    return availability === "ended" ? "ended" : "up";
  }

  /** A call to a host that went off would otherwise hang until its timeout, long after the boot. */
  #onPresenceChange(): void {
    const presence = this.#presence();
    const isResumable = presence !== "ended" && (this.transfer?.sentBytes ?? 0) >= resumableBytes;
    if (!isResumable)
      this.#attempt?.abort(new Error("The standby went down. Check its daemon and network."));
    if (presence !== "up") return;
    this.#returnedAtMs = this.#copy.deps.clock.monotonic();
    this.#loop.retryNow();
    this.#loop.wake();
  }

  /** Reports no failure that is expected to pass: a single one, or that of a starting standby. */
  async #runAttempt({ signal }: Abortable): Promise<void> {
    const { clock, logger } = this.#copy.deps;
    const attempt = new AbortController();
    using _stop = onAbort(signal, () => attempt.abort(signal.reason));
    this.#attempt = attempt;
    try {
      await this.#reconcile({ signal: attempt.signal });
      this.#succeededAtMs = clock.monotonic();
      this.#failuresInRow = 0;
    } catch (error) {
      signal.throwIfAborted();
      this.#failedAtMs = clock.monotonic();
      this.#failuresInRow += 1;
      if (this.#failuresInRow === 1) {
        logger.info({ standby: this.#node, error: messageOf(error) }, "replication starts again");
        this.#loop.wake();
      } else if (this.#failedAtMs - this.#returnedAtMs < startup.timeoutMs) {
        this.#loop.wakeAfter(startup.retryMs);
      } else {
        throw error;
      }
    } finally {
      this.#attempt = undefined;
      this.#passEnded.wake();
    }
  }

  /** Ships the latest checkpoint and then one older snapshot, so that a backlog adds little lag. */
  async #reconcile(options: Abortable): Promise<void> {
    const copy = this.#copy;
    const group = copy.group();
    if (group?.epoch !== this.#epoch) return;
    const pool = await copy.openLive(group, options);
    const checkpoint = this.#checkpoint.get();
    if (checkpoint === undefined) return;
    const { snapshot } = checkpoint;
    using _pin = copy.pin(pool, snapshot);
    const remote = await this.#listRemote(pool, group, options);
    if (!remote.has(snapshot.uuid)) await this.#ship({ pool, group, remote }, snapshot, options);
    this.bases.set([snapshot.uuid]);
    this.#confirmed = checkpoint;
    const older = this.#findBacklog(pool, remote);
    this.#hasBacklog = older !== undefined;
    if (older === undefined) return;
    // History gets one attempt, or a standby without room for it would never be at rest.
    if (older.hold === undefined) this.#backfilled.add(older.uuid);
    await this.#ship({ pool, group, remote }, older, options);
    this.#backfilled.add(older.uuid);
    this.#loop.wake();
  }

  /** Asks in every cycle, also an idle one, to notice a standby that has lost its pool. */
  async #listRemote(pool: Pool, group: VolumeGroup, options: Abortable): Promise<Set<string>> {
    const { deps, bases = [] } = this.#copy;
    const request = { group: group.id, epoch: group.epoch, bases };
    const list = await deps.peers.prepare(this.#node, request, options);
    this.#copy.rollbacks.record(this.#node, pool, list);
    await this.#copy.requireNotRolledBack(pool, group, options);
    const remote = new Set(list.uuids);
    const common = pool.snapshots().filter(({ uuid }) => remote.has(uuid));
    const newest = findPromotable(common, group);
    const base = newest ?? common.at(-1);
    this.bases.set(base ? [base.uuid] : []);
    const confirmed = typeof this.#confirmed === "object" ? this.#confirmed.snapshot : undefined;
    if (newest === undefined || (confirmed && compareSnapshots(newest, confirmed) < 0)) {
      this.#confirmed = "none";
      this.#backfilled.clear();
    }
    return remote;
  }

  /** The newest manual snapshot that the standby lacks or, unless tasks are waiting, retained one. */
  #findBacklog(pool: Pool, remote: ReadonlySet<string>): Snapshot | undefined {
    const [snapshots, group] = [this.#copy.snapshots(pool), this.#copy.group()];
    this.#backfilled = this.#backfilled.intersection(new Set(snapshots.map(({ uuid }) => uuid)));
    const history =
      group && isWritable(group)
        ? [...selectHistory(snapshots, group), ...this.#copy.restorePoints(pool)]
        : [];
    return snapshots.findLast(
      (each) =>
        (each.hold === "manual" || (each.hold === undefined && history.includes(each))) &&
        !remote.has(each.uuid) &&
        !this.#backfilled.has(each.uuid),
    );
  }

  async #ship(
    { pool, group, remote }: { pool: Pool; group: VolumeGroup; remote: Set<string> },
    { uuid }: Snapshot,
    options: Abortable,
  ): Promise<void> {
    const copy = this.#copy;
    const { peers, clock } = copy.deps;
    const local = copy.snapshots(pool);
    // Read again, because its hold may have been dropped.
    const snapshot = local.find((each) => each.uuid === uuid);
    assert(snapshot, "a snapshot is pinned, or was just listed");
    const base = chooseBase(
      local.filter((each) => remote.has(each.uuid)),
      snapshot,
      group,
    );
    using _snapshot = copy.pin(pool, snapshot);
    using _base = base && copy.pin(pool, base);
    // The standby may store it although the acknowledgement is lost.
    this.bases.set([...this.bases.get(), uuid]);
    const dataBytes = base ? undefined : await this.#measure(pool, snapshot, options);
    const request = {
      group: group.id,
      epoch: group.epoch,
      snapshot,
      base: base?.uuid,
      diverged: copy.rollbacks.findDiverged(this.#node),
      dataBytes,
    };
    this.transfer = { sinceMs: clock.monotonic(), sentBytes: 0, totalBytes: dataBytes };
    // Ends `send` even if the peer never reads the stream to its end.
    using sending = new DisposableStack();
    const stream = pool.send(snapshot, base, { signal: abortOnDispose(sending) });
    try {
      await peers.transfer(this.#node, request, this.#count(stream, this.transfer), options);
    } finally {
      this.transfer = undefined;
    }
    remote.add(uuid);
  }

  async #measure(pool: Pool, snapshot: Snapshot, options: Abortable): Promise<number> {
    let bytes = 0;
    for (const volume of snapshot.volumes)
      bytes += await this.#copy.deps.store.measure(pool.pathOf(volume, snapshot), options);
    return bytes;
  }

  async *#count(stream: AsyncIterable<Uint8Array>, transfer: Transfer): AsyncIterable<Uint8Array> {
    for await (const chunk of stream) {
      transfer.sentBytes += chunk.byteLength;
      this.#progressAtMs = this.#copy.deps.clock.monotonic();
      yield chunk;
    }
  }
}
