// Deletes the data that restores have kept on this node: when its time is up, or its disk runs low.

import { existsSync } from "node:fs";
import { type Abortable, filterChanges, messageOf, startController } from "../../../lib/index.ts";
import { locationsOfData } from "../../../model/state/backups/data-locations.ts";
import {
  isBeingBroughtBack,
  isSurplus,
  maxReplacedCopies,
  type ReplacedData,
} from "../../../model/state/backups/replaced-data.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { discardKept, keptPathOf } from "./databases/kept-files.ts";
import { listRoots } from "./databases/restore-files.ts";
import { isLowOnSpace } from "./restore-room.ts";

/** Few disks take the reserve of 512 MiB in less. */
const pollMs = 1_000;

export function startExpiringReplacedData(deps: BackupDeps): AsyncDisposable {
  const expiry = new ReplacedDataExpiry(deps);
  let seen = deps.state.get().replacedData;
  const controller = startController({
    watch: [filterChanges([deps.state], () => deps.state.get().replacedData !== seen)],
    reconcile: async (options) => {
      seen = deps.state.get().replacedData;
      await expiry.run(options);
      controller.wakeAfter(pollMs);
    },
    retryMaxMs: 10 * pollMs,
    failureMessage: "cannot delete the data that a restore has replaced",
    clock: deps.clock,
    logger: deps.logger,
  });
  return controller;
}

export class ReplacedDataExpiry {
  readonly #deps: BackupDeps;
  /** Spares the engine a request at every poll. */
  readonly #paths = new WeakMap<ReplacedData, readonly string[]>();

  constructor(deps: BackupDeps) {
    this.#deps = deps;
  }

  /** The oldest data goes first. No failure keeps other files from going, nor does a lost quorum. */
  async run(options: Abortable): Promise<void> {
    const { state, local, submit } = this.#deps;
    const own = state.get().replacedData?.filter(({ node }) => node === local.node) ?? [];
    const failures: unknown[] = [];
    const deleted: ReplacedData[] = [];
    for (const replaced of own) {
      try {
        if (await this.#deleteIfDue(replaced, options)) deleted.push(replaced);
      } catch (error) {
        failures.push(error);
      }
    }
    for (const { id, volume, node } of deleted)
      await submit({ kind: "drop_replaced_data", id, volume, node, isDeleted: true }, options);
    if (failures.length > 0) throw new Error(failures.map(messageOf).join("\n"));
  }

  async #deleteIfDue(replaced: ReplacedData, options: Abortable): Promise<boolean> {
    const { state, expiryClock, recordEvent } = this.#deps;
    const { id, volume, node, untilMs } = replaced;
    const paths = await this.#findPaths(replaced, options);
    const isExpired =
      untilMs <= expiryClock.now() || locationsOfData(state.get(), volume).length === 0;
    const cause = isExpired ? undefined : await this.#findEarlyCause(replaced, paths);
    if (!isExpired && cause === undefined) return false;
    // Nothing may be awaited between this check and the deletion.
    if (isBeingBroughtBack(state.get(), replaced)) return false;
    const hasFiles = paths.some(existsSync);
    await discardKept(paths, options);
    if (cause !== undefined && hasFiles)
      recordEvent(
        "ReplacedDataDeleted",
        volume,
        `The data of ${volume} on ${node} that restore ${id} had replaced was deleted, because ${cause}.`,
      );
    return true;
  }

  async #findEarlyCause(replaced: ReplacedData, paths: readonly string[]) {
    if (isSurplus(this.#deps.state.get(), replaced))
      return `a volume keeps at most ${maxReplacedCopies} such copies`;
    for (const path of paths.filter(existsSync))
      if (await isLowOnSpace(path)) return "its disk was nearly full";
    return undefined;
  }

  /** The snapshot of a pool stays until someone removes it. */
  async #findPaths(replaced: ReplacedData, options: Abortable): Promise<readonly string[]> {
    const known = this.#paths.get(replaced);
    if (known !== undefined) return known;
    if (replaced.group !== undefined) return [];
    const roots = await listRoots(this.#deps, replaced, options);
    const paths = roots.map((root) => keptPathOf(root, replaced.id));
    if (paths.length > 0) this.#paths.set(replaced, paths);
    return paths;
  }
}
