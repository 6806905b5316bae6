// Watches the bytes, inodes and writes of every file system that a node depends on.

import { deadline, raceAbort } from "../../lib/async.ts";
import { type Abortable, startController } from "../../lib/index.ts";
import { Semaphore } from "../../lib/semaphore.ts";
import type { NodeContext } from "../context.ts";
import { DiskMonitor } from "./disk-monitor.ts";
import { blocksNewTasks, type FileSystem, toWarning } from "./file-system.ts";
import {
  FileSystemFinder,
  listEngineDirectories,
  listOwnDirectories,
  type StorageDirectory,
} from "./find-file-systems.ts";
import { probeFileSystem } from "./probe.ts";

const intervalMs = 30_000;
/** So that a node soon takes tasks again after an operator has made room. */
const faultIntervalMs = 5_000;
/** Finding the file systems asks the engine, so it is repeated only this often, or for new data. */
const searchIntervalMs = 600_000;
/** After these times, a check and `skein doctor` go on with the earlier results. */
const searchWaitMs = 2_000;
const refreshWaitMs = 4_000;

export type DiskWatch = ReturnType<typeof watchDisks>;

export function watchDisks(context: NodeContext) {
  const { clock, logger, resources } = context;
  const monitor = new DiskMonitor({ probe: probeFileSystem, clock });
  const search = new FileSystemSearch(context);
  const lock = new Semaphore(1);
  let refreshing: Promise<void> | undefined;
  const hasFault = () => monitor.checked.get().some(({ fault }) => fault !== undefined);
  const cannotWrite = () => monitor.checked.get().some(blocksNewTasks);

  async function check(options: Abortable): Promise<void> {
    using _lock = await lock.acquire(options);
    await monitor.check(await search.find(options), options);
  }

  const controller = resources.use(
    startController({
      reconcile: check,
      resyncMs: () => (hasFault() ? faultIntervalMs : intervalMs),
      retryMaxMs: intervalMs,
      failureMessage: "cannot check the file systems; will retry",
      clock,
      logger,
    }),
  );
  return {
    changes: monitor.checked,
    cannotWrite,
    warnings: () => monitor.checked.get().flatMap((each) => toWarning(each) ?? []),
    /** Checks now. A slow check goes on after this has returned. */
    async refresh({ signal }: Abortable): Promise<void> {
      using limit = deadline(clock, { timeoutMs: refreshWaitMs, signal });
      search.expire();
      // Callers share one check, since they would queue up while a disk hangs.
      refreshing ??= check(controller).finally(() => {
        refreshing = undefined;
      });
      await raceAbort(refreshing, limit.signal).catch(() => undefined);
    },
  };
}

/** Caches which file systems there are. */
class FileSystemSearch {
  readonly #context: NodeContext;
  readonly #finder = new FileSystemFinder();
  #found: readonly FileSystem[] = [];
  #engineDirectories: readonly StorageDirectory[] = [];
  /** When the last complete search began, and the records that it saw. */
  #last: { readonly atMs: number; readonly records: readonly unknown[] } | undefined;
  #running: Promise<void> | undefined;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  expire(): void {
    this.#last = undefined;
  }

  /** A search may hang on a disk or on the engine. No other starts meanwhile. */
  async find({ signal }: Abortable): Promise<readonly FileSystem[]> {
    if (this.#running !== undefined || !this.#isDue()) return this.#found;
    this.#running = this.#search({ signal }).finally(() => {
      this.#running = undefined;
    });
    using limit = deadline(this.#context.clock, { timeoutMs: searchWaitMs, signal });
    await raceAbort(this.#running, limit.signal).catch(() => signal.throwIfAborted());
    return this.#found;
  }

  #isDue(): boolean {
    if (this.#last === undefined) return true;
    const { atMs, records } = this.#last;
    const hasChanged = this.#readRecords().some((record, index) => record !== records[index]);
    return hasChanged || this.#context.clock.monotonic() - atMs >= searchIntervalMs;
  }

  #readRecords(): readonly unknown[] {
    const { storage, volumeGroups } = this.#context.state.get();
    return [storage, volumeGroups];
  }

  async #search(options: Abortable): Promise<void> {
    const context = this.#context;
    const begun = { atMs: context.clock.monotonic(), records: this.#readRecords() };
    // An engine that has died of its disk does not respond, so its last answer stays in use.
    const answer = await listEngineDirectories(context, options).catch(() => undefined);
    this.#engineDirectories = answer ?? this.#engineDirectories;
    // Applications' directories come last, so that they are probed only if their disk has no other.
    const directories = [...listOwnDirectories(context), ...this.#engineDirectories].toSorted(
      (a, b) => Number(a.content === "data") - Number(b.content === "data"),
    );
    this.#found = await this.#finder.find(directories);
    if (answer !== undefined) this.#last = begun;
  }
}
