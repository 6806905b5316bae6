// Reconciles synced volumes between container starts.

import type { ContainerRuntime } from "../../../agent/runtime/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import { mountsOf } from "../../../model/spec/index.ts";
import {
  inCreationOrder,
  isUnboundVolume,
  type Task,
  tasksOnNode,
  templateOf,
  usesOfVolume,
  volumeLocationNodes,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { SyncForTask } from "./prestart.ts";
import { isReadOnlyCopy, resolveSyncTarget, type SyncTarget } from "./sync-target.ts";
import type { SyncedVolumeStore } from "./synced-volume-store.ts";

type TargetUse = SyncTarget & { readonly task: Task; readonly readOnly: boolean };

type SyncReconcilerOptions = Pick<NodeContext, "self" | "state" | "submit"> & {
  readonly runtime: Pick<ContainerRuntime, "list">;
  readonly store: SyncedVolumeStore;
  readonly sync: SyncForTask;
  /** Requests another pass. */
  readonly wake: () => void;
};

/**
 * Restores files after a rollback, pins tasks to volumes that were written, and removes unused
 * volumes.
 */
export class SyncReconciler implements Disposable {
  readonly #options: SyncReconcilerOptions;
  /**
   * By target. A watch ends at the first possible write, so that the next pass checks the files.
   */
  readonly #watches = new Map<string, Disposable>();

  constructor(options: SyncReconcilerOptions) {
    this.#options = options;
  }

  async reconcile(options: Abortable): Promise<void> {
    const { state, store } = this.#options;
    const usesByTarget = Map.groupBy(this.#uses(), targetKey);
    const failures: unknown[] = [];
    for (const key of new Set([...usesByTarget.keys(), ...this.#watches.keys()])) {
      const uses = usesByTarget.get(key) ?? [];
      const unpinned = uses.filter(
        (use) => !use.readOnly && isUnboundVolume(state.get(), use.task, use.volume),
      );
      await this.#catchUp(uses, options).catch((error: unknown) => failures.push(error));
      await this.#watch(key, unpinned, options).catch((error: unknown) => failures.push(error));
    }
    await store.sweep((volume) => this.#isNeeded(volume), options);
    if (failures.length > 0) throw failures[0];
  }

  /** Restarts the watch, since a sync may have created the target or changed its directories. */
  recheck(target: SyncTarget): void {
    this.#endWatch(targetKey(target));
    this.#options.wake();
  }

  [Symbol.dispose](): void {
    for (const key of this.#watches.keys()) this.#endWatch(key);
  }

  /**
   * Includes use on other nodes, where a copy of the volume may still request this node's sync
   * state.
   */
  #isNeeded(volume: string): boolean {
    const state = this.#options.state.get();
    if (isReadOnlyCopy(volume)) return this.#uses().some((use) => use.volume === volume);
    return (
      volumeLocationNodes(state, volume).size > 0 ||
      usesOfVolume(state, volume).length > 0 ||
      (state.volumeLocks ?? []).some(({ volumes }) => volumes.includes(volume))
    );
  }

  #uses(): readonly TargetUse[] {
    const { self } = this.#options;
    const state = this.#options.state.get();
    return inCreationOrder(state, tasksOnNode(state, self)).flatMap((task) => {
      const template = templateOf(state, task);
      return (template ? mountsOf(template) : []).flatMap((mount) => {
        const target = resolveSyncTarget(mount, self);
        return target === undefined ? [] : { ...target, task, readOnly: mount.readOnly };
      });
    });
  }

  /**
   * Restores the files of containers that survived a failed update, for which no prestart hook
   * runs.
   */
  async #catchUp(uses: readonly TargetUse[], options: Abortable): Promise<void> {
    const { store, runtime, sync } = this.#options;
    const live = uses.filter(({ task }) => task.desired === "running" && task.result === undefined);
    const listings = new Set(live.map(({ blobs }) => blobs[0]?.digest));
    if (listings.size !== 1 || live.some((use) => store.isSynced(use))) return;
    const started = new Set((await runtime.list(options)).map(({ taskId }) => taskId));
    const use = live.find(({ task }) => started.has(task.id));
    if (use !== undefined) await sync(use.task.id, use, options);
  }

  /** Pins the replicas that use a target to this node as soon as they have written to it. */
  async #watch(key: string, unpinned: readonly TargetUse[], options: Abortable): Promise<void> {
    const { store, submit } = this.#options;
    const [first] = unpinned;
    if (first === undefined) return this.#endWatch(key);
    if (this.#watches.has(key)) return;
    const watching = new DisposableStack();
    this.#watches.set(key, watching);
    const onChange = () => this.recheck(first);
    const watch = await store.watch(first, onChange, options).catch((error: unknown) => {
      this.#endWatch(key);
      throw error;
    });
    if (watch !== undefined) {
      if (watching.disposed) watch[Symbol.dispose]();
      else watching.use(watch);
      return;
    }
    this.#endWatch(key);
    for (const { task, volume } of unpinned) {
      await submit({ kind: "bind_volume", taskId: task.id, volume }, options);
    }
  }

  #endWatch(key: string): void {
    this.#watches.get(key)?.[Symbol.dispose]();
    this.#watches.delete(key);
  }
}

function targetKey({ volume, within }: SyncTarget): string {
  return `${volume}/${within}`;
}
