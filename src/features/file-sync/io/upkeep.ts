// Reconciles synced volumes between container starts.

import type { ContainerRuntime } from "../../../agent/runtime/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import { mountsOf } from "../../../model/spec/index.ts";
import {
  homesOfVolume,
  isRoaming,
  type Task,
  templateOf,
  usesOfVolume,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { Depot } from "./depot.ts";
import { type Destination, destinationOf, isReadOnlyCopy } from "./destination.ts";
import type { Deliver } from "./prepare.ts";

type Use = Destination & { readonly task: Task; readonly readOnly: boolean };

type UpkeepOptions = Pick<NodeContext, "self" | "state" | "submit"> & {
  readonly runtime: Pick<ContainerRuntime, "list">;
  readonly depot: Depot;
  readonly deliver: Deliver;
  /** Requests another pass. */
  readonly wake: () => void;
};

/**
 * Restores files after a rollback, pins tasks to volumes that were written, and removes unused
 * volumes.
 */
export class Upkeep implements Disposable {
  readonly #options: UpkeepOptions;
  /**
   * By target. A watch ends at the first possible write, so that the next pass checks the files.
   */
  readonly #watches = new Map<string, Disposable>();

  constructor(options: UpkeepOptions) {
    this.#options = options;
  }

  async pass(wanted: Abortable): Promise<void> {
    const { state, depot } = this.#options;
    const places = Map.groupBy(this.#uses(), placeOf);
    const failures: unknown[] = [];
    for (const place of new Set([...places.keys(), ...this.#watches.keys()])) {
      const uses = places.get(place) ?? [];
      const roaming = uses.filter(
        (use) => !use.readOnly && isRoaming(state.get(), use.task, use.volume),
      );
      await this.#catchUp(uses, wanted).catch((error: unknown) => failures.push(error));
      await this.#watch(place, roaming, wanted).catch((error: unknown) => failures.push(error));
    }
    await depot.sweep((volume) => this.#isNeeded(volume), wanted);
    if (failures.length > 0) throw failures[0];
  }

  /** Restarts the watch, since a sync may have created the target or changed its directories. */
  lookAgain(at: Destination): void {
    this.#endWatch(placeOf(at));
    this.#options.wake();
  }

  [Symbol.dispose](): void {
    for (const place of this.#watches.keys()) this.#endWatch(place);
  }

  /**
   * Includes use on other nodes, where a copy of the volume may still request this node's sync
   * state.
   */
  #isNeeded(volume: string): boolean {
    const state = this.#options.state.get();
    if (isReadOnlyCopy(volume)) return this.#uses().some((use) => use.volume === volume);
    return (
      homesOfVolume(state, volume).size > 0 ||
      usesOfVolume(state, volume).length > 0 ||
      (state.volumeLocks ?? []).some(({ volumes }) => volumes.includes(volume))
    );
  }

  #uses(): readonly Use[] {
    const { self } = this.#options;
    const state = this.#options.state.get();
    return [...state.tasks.values()].flatMap((task) => {
      const template = task.nodeId === self ? templateOf(state, task) : undefined;
      return (template ? mountsOf(template) : []).flatMap((mount) => {
        const to = destinationOf(mount, self);
        return to === undefined ? [] : { ...to, task, readOnly: mount.readOnly };
      });
    });
  }

  /**
   * Restores the files of containers that survived a failed update, for which no prestart hook
   * runs.
   */
  async #catchUp(uses: readonly Use[], wanted: Abortable): Promise<void> {
    const { depot, runtime, deliver } = this.#options;
    const live = uses.filter(({ task }) => task.desired === "running" && task.result === undefined);
    const listings = new Set(live.map(({ pieces }) => pieces[0]?.digest));
    if (listings.size !== 1 || live.some((use) => depot.isDelivered(use))) return;
    const started = new Set((await runtime.list(wanted)).map(({ taskId }) => taskId));
    const use = live.find(({ task }) => started.has(task.id));
    if (use !== undefined) await deliver(use.task.id, use, wanted);
  }

  /** Pins the replicas that use a target to this node as soon as they have written to it. */
  async #watch(place: string, roaming: readonly Use[], wanted: Abortable): Promise<void> {
    const { depot, submit } = this.#options;
    const [first] = roaming;
    if (first === undefined) return this.#endWatch(place);
    if (this.#watches.has(place)) return;
    const watching = new DisposableStack();
    this.#watches.set(place, watching);
    const onSign = () => this.lookAgain(first);
    const watch = await depot.watch(first, onSign, wanted).catch((error: unknown) => {
      this.#endWatch(place);
      throw error;
    });
    if (watch !== undefined) {
      if (watching.disposed) watch[Symbol.dispose]();
      else watching.use(watch);
      return;
    }
    this.#endWatch(place);
    for (const { task, volume } of roaming) {
      await submit({ kind: "bind_volume", taskId: task.id, volume }, wanted);
    }
  }

  #endWatch(place: string): void {
    this.#watches.get(place)?.[Symbol.dispose]();
    this.#watches.delete(place);
  }
}

function placeOf({ volume, within }: Destination): string {
  return `${volume}/${within}`;
}
