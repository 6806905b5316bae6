// The primary of one epoch: takes snapshots, links to the standbys, and says which are in sync.

import {
  type Abortable,
  assert,
  Cell,
  type Controller,
  codeOf,
  type NodeId,
  startController,
} from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import type { PoolStatus } from "../../../model/state/replication/replication-report.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import type { Snapshot } from "../pool.ts";
import type { LocalCopy } from "./local-copy.ts";
import { isLost, isWritable, planInSync } from "./rules.ts";
import { type Checkpoint, type LinkTimeouts, StandbyLink } from "./standby-link.ts";

/** Shorter transfers report no progress. */
const longTransferMs = 2_000;

export class Primary implements AsyncDisposable {
  readonly epoch: number;
  readonly #copy: LocalCopy;
  readonly #sinceMs: number;
  readonly #links = new Map<NodeId, StandbyLink>();
  readonly #checkpoint = new Cell<Checkpoint | undefined>(undefined);
  readonly #cycleMutex = new Semaphore(1);
  readonly #cycles: Controller;
  readonly #publishing: Controller;
  #pin: Disposable | undefined;
  #isIdle = false;
  #isBroken = false;

  constructor(copy: LocalCopy, epoch: number) {
    this.epoch = epoch;
    this.#copy = copy;
    this.#sinceMs = copy.deps.clock.monotonic();
    this.#cycles = startController({
      ...copy.deps,
      watch: [copy.groupChanges],
      retryMaxMs: 5_000,
      failureMessage: "taking a snapshot failed",
      reconcile: (options) => this.#runCycle(options),
    });
    // A loop of its own: standbys must drop out when snapshots hang, and cycles need no quorum.
    this.#publishing = startController({
      ...copy.deps,
      watch: [copy.groupChanges],
      resyncMs: 1_000,
      retryMaxMs: 2_000,
      failureMessage: "committing the status of a primary failed",
      failureLevel: "debug",
      reconcile: (options) => this.#publish(options),
    });
  }

  get failure(): string | undefined {
    return this.#cycles.failure;
  }

  /** Starts and stops links. Until a standby has responded, any of `snapshots` may be its base. */
  async setStandbys(standbys: readonly NodeId[], snapshots: readonly Snapshot[]): Promise<void> {
    const bases = snapshots.map(({ uuid }) => uuid);
    const collectBases = () => {
      this.#copy.bases = [...new Set(this.#links.values().flatMap((link) => link.bases.get()))];
    };
    for (const node of standbys.filter((each) => !this.#links.has(each))) {
      const link = new StandbyLink(
        this.#copy,
        { node, epoch: this.epoch, bases },
        this.#checkpoint,
      );
      link.bases.subscribe(collectBases);
      this.#links.set(node, link);
    }
    for (const [node, link] of this.#links) {
      if (standbys.includes(node)) continue;
      this.#links.delete(node);
      await link[Symbol.asyncDispose]();
    }
    collectBases();
  }

  /** Runs a cycle now, and returns its snapshot once that or a later one is on the standby's disk. */
  async flush(
    group: VolumeGroup,
    node: NodeId,
    timeouts: LinkTimeouts,
    options: Abortable,
  ): Promise<Snapshot> {
    const link = this.#links.get(node);
    assert(link, "the target of a transfer is a standby");
    const checkpoint = await this.#takeCheckpoint(group, options);
    await link.awaitCheckpoint(checkpoint, timeouts, options);
    return checkpoint.snapshot;
  }

  describeStandbys(): NonNullable<PoolStatus["standbys"]> {
    const nowMs = this.#copy.deps.clock.monotonic();
    const intervalMs = this.#group()?.policy.copies.intervalMs ?? 0;
    return Array.from(this.#links, ([node, link]) => {
      const { transfer, failure } = link;
      const lagMs = link.lagMs() ?? Number.POSITIVE_INFINITY;
      // Reported as 0, so that an idle volume causes no gossip.
      const isCaughtUp = this.#isIdle && lagMs < 2 * intervalMs;
      const isLong = transfer !== undefined && nowMs - transfer.sinceMs >= longTransferMs;
      return {
        node,
        lagMs: Number.isFinite(lagMs)
          ? isCaughtUp
            ? 0
            : Math.ceil(lagMs / 1_000) * 1_000
          : undefined,
        transfer: isLong
          ? { sentBytes: transfer.sentBytes, totalBytes: transfer.totalBytes }
          : undefined,
        error: failure,
      };
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const loops = [this.#cycles, this.#publishing, ...this.#links.values()];
    await Promise.all(loops.map((loop) => loop[Symbol.asyncDispose]()));
    this.#pin?.[Symbol.dispose]();
  }

  #group(): VolumeGroup | undefined {
    const group = this.#copy.group();
    return group?.epoch === this.epoch && group.primary === this.#copy.deps.self
      ? group
      : undefined;
  }

  async #runCycle(options: Abortable): Promise<void> {
    const { state, clock } = this.#copy.deps;
    const group = this.#group();
    if (group === undefined || !isWritable(group)) return;
    const dueMs = clock.monotonic() + group.policy.copies.intervalMs;
    // The lock's holder may be replacing the files.
    const isLocked = state
      .get()
      .volumeLocks?.some(({ volumes }) => volumes.some((name) => group.volumes.includes(name)));
    if (!isLocked) {
      const { snapshot } = await this.#takeCheckpoint(group, options);
      await this.#deleteFormerVolumes(snapshot, options);
    }
    this.#cycles.wakeAfter(dueMs - clock.monotonic());
  }

  async #takeCheckpoint(group: VolumeGroup, options: Abortable): Promise<Checkpoint> {
    using _turn = await this.#cycleMutex.acquire(options);
    const untilMs = this.#copy.deps.clock.monotonic();
    const pin = await this.#copy.capture(group, undefined, options).catch((error: unknown) => {
      this.#isBroken = codeOf(error) === "pool_broken";
      throw error;
    });
    this.#isBroken = false;
    this.#pin?.[Symbol.dispose]();
    this.#pin = pin;
    const last = this.#checkpoint.get();
    this.#isIdle = last?.snapshot.uuid === pin.snapshot.uuid;
    const coverage = last && this.#isIdle ? last.coverage : { untilMs };
    coverage.untilMs = untilMs;
    const checkpoint = { serial: (last?.serial ?? 0) + 1, snapshot: pin.snapshot, coverage };
    this.#checkpoint.set(checkpoint);
    return checkpoint;
  }

  /** Deletes volumes that have left the group, or that an aborted conversion has copied. */
  async #deleteFormerVolumes({ volumes }: Snapshot, options: Abortable): Promise<void> {
    using _lock = await this.#copy.lock(options);
    const group = this.#group();
    if (group === undefined || group.operation !== undefined) return;
    for (const volume of volumes.filter((name) => !group.volumes.includes(name))) {
      const pool = await this.#copy.openLive(group, options);
      await this.#copy.deps.host.releaseVolumes(group.id, [volume], options);
      await pool.deleteVolume(volume, options);
    }
  }

  async #publish(options: Abortable): Promise<void> {
    const copy = this.#copy;
    const { state, host, clock } = copy.deps;
    const group = this.#group();
    // Nothing writes during a failover or to lost data, so the standbys fall no further behind.
    if (group === undefined || group.operation?.request.kind === "failover") return;
    if (this.#isBroken || isLost(state.get(), group)) return;
    const { inSync: before, fence } = group;
    const lagOf = (node: NodeId) => this.#links.get(node)?.lagMs();
    const nodes = planInSync(group, lagOf, clock.monotonic() - this.#sinceMs);
    if (new Set(nodes).symmetricDifference(new Set(before)).size > 0)
      await copy.commit(group, { kind: "set_in_sync", before, nodes }, options);
    if (fence?.isConfirmed === false && host.enforcesLease(group, fence.leaseMs))
      await copy.commit(group, { kind: "confirm_fence", leaseMs: fence.leaseMs }, options);
  }
}
