// Reconciles this node's copy of one group with its role and the group's operation.

import { abortOnChange } from "../../../lib/cell.ts";
import {
  type Abortable,
  type Controller,
  type NodeId,
  selectChanges,
  startController,
  type Watchable,
} from "../../../lib/index.ts";
import type { GroupChange } from "../../../model/state/replication/group-commands.ts";
import { isDeleted } from "../../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import { createLive, retireLive } from "./live-data.ts";
import type { LocalCopy } from "./local-copy.ts";
import { type Maintenance, startMaintenance } from "./maintenance.ts";
import { runStep, whileStopped } from "./operations.ts";
import { Primary } from "./primary.ts";
import { isWritable, roleOf } from "./rules.ts";

export class GroupWorker implements AsyncDisposable {
  readonly copy: LocalCopy;
  primary: Primary | undefined;
  readonly #loop: Controller;
  /** The changes that make the work in progress obsolete. */
  readonly #stepChanges: Watchable;
  readonly #unsubscribe: () => void;
  #maintenance: Maintenance | undefined;
  /** A `promote` whose outcome is unknown. It is repeated as it was, without another snapshot. */
  #promotion: GroupChange | undefined;

  constructor(copy: LocalCopy) {
    this.copy = copy;
    this.#stepChanges = selectChanges(copy.deps.state, () => {
      const group = copy.group();
      const { id, phase } = group?.operation ?? {};
      return [group?.epoch, group?.isActive, roleOf(group, copy.deps.self), id, phase];
    });
    this.#loop = startController({
      ...copy.deps,
      watch: [copy.groupChanges, copy.isCurrent],
      resyncMs: 60_000,
      retryMaxMs: 5_000,
      failureMessage: "reconciling a volume group failed",
      reconcile: async (options) => {
        using step = abortOnChange([this.#stepChanges], options);
        await this.#reconcile({ signal: step.signal }).catch((error: unknown) => {
          if (!step.signal.aborted) throw error;
        });
      },
    });
    this.#unsubscribe = this.#stepChanges.subscribe(() => {
      this.#promotion = undefined;
      this.#loop.retryNow();
    });
  }

  get failure(): string | undefined {
    return (
      this.#maintenance?.failure() ??
      this.primary?.failure ??
      this.#loop.failure ??
      this.#maintenance?.shortage()
    );
  }

  async flush(standby: NodeId, options: Abortable): Promise<void> {
    const group = this.copy.group();
    if (group === undefined || this.primary?.epoch !== group.epoch)
      throw new Error(`${this.copy.describe()} is not confirmed as the primary by a quorum.`);
    // Any other operation may be replacing the files.
    if (!isWritable(group) && group.operation?.request.kind !== "move")
      throw new Error(`${this.copy.describe()} is locked by an operation.`);
    await this.primary.flush(group, standby, whileStopped, options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#unsubscribe();
    const parts = [this.#loop, this.primary, this.#maintenance];
    await Promise.all(parts.map((part) => part?.[Symbol.asyncDispose]()));
  }

  async #reconcile(options: Abortable): Promise<void> {
    const { copy } = this;
    const [group, isCurrent] = [copy.group(), copy.isCurrent.get()];
    if (group === undefined) return;
    const role = roleOf(group, copy.deps.self);
    await this.#setMaintenance(role === "primary" || role === "standby");
    if (!isCurrent) return;
    await this.#setPrimary(role === "primary" && group.isActive ? group : undefined, options);
    const { operation } = group;
    if (operation !== undefined) {
      const change =
        this.#promotion ??
        (await runStep({ copy, group, operation, primary: this.primary }, options));
      options.signal.throwIfAborted();
      if (change?.kind === "promote") this.#promotion = change;
      if (change !== undefined) await copy.commit(group, change, options);
    } else if (role === "retired") {
      await this.#retire(group, options);
    } else if (role === "primary" && !group.isActive && group.epoch > 0) {
      await createLive(copy, group, options);
      await copy.commit(group, { kind: "activate" }, options);
    } else if (role !== "primary" && group.isActive) {
      await retireLive(copy, group, options);
    }
  }

  async #setMaintenance(isWanted: boolean): Promise<void> {
    if (isWanted) {
      this.#maintenance ??= startMaintenance(this.copy);
      return;
    }
    await this.#maintenance?.[Symbol.asyncDispose]();
    this.#maintenance = undefined;
  }

  async #setPrimary(group: VolumeGroup | undefined, options: Abortable): Promise<void> {
    if (this.primary !== undefined && this.primary.epoch !== group?.epoch) {
      await this.primary[Symbol.asyncDispose]();
      this.primary = undefined;
    }
    if (group === undefined) return;
    // The cycles report a pool that cannot be opened. It must not hold up a failover.
    const pool = await this.copy.open(options).catch(() => undefined);
    options.signal.throwIfAborted();
    this.primary ??= new Primary(this.copy, group.epoch);
    await this.primary.setStandbys(group.standbys, this.copy.snapshots(pool));
  }

  /** Deletes the pool, unless it has or may have writes that no other node has. */
  async #retire(group: VolumeGroup, options: Abortable): Promise<void> {
    const { copy } = this;
    if (!isDeleted(group)) await retireLive(copy, group, options);
    {
      using _lock = await copy.lock(options);
      const pool = await copy.openIntact(options);
      const isRedundant =
        pool !== undefined &&
        group.isActive &&
        pool.liveEpoch() === undefined &&
        !pool.snapshots().some(({ hold }) => hold === "diverged");
      if (isDeleted(group) || isRedundant) await copy.remove(options);
    }
    await copy.commit(group, { kind: "forget_copy", node: copy.deps.self }, options);
  }
}
