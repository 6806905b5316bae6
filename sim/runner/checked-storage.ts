// Wraps log storage to check every snapshot and compaction in the runner simulation.

import type { NodeId } from "../../src/lib/index.ts";
import type { LogStorage, SnapshotMeta } from "../../src/raft/index.ts";
import type { RunnerContext } from "./context.ts";
import type { LogDisk } from "./log-disk.ts";

/** The previous snapshot must be kept in case the newest becomes unreadable. */
const keptFiles = 2;

export type CheckedStorageOptions = {
  readonly context: RunnerContext;
  readonly self: NodeId;
  readonly disk: LogDisk;
  readonly storage: LogStorage;
  /** Returns the process's applied index, or undefined during startup. */
  readonly appliedIndex: () => number | undefined;
};

export function withStorageChecks(options: CheckedStorageOptions): LogStorage {
  const { storage, disk } = options;
  const checks = new StorageChecker(options);
  return {
    hardState: () => storage.hardState(),
    firstIndex: () => storage.firstIndex(),
    lastIndex: () => storage.lastIndex(),
    term: (index) => storage.term(index),
    entries: (range) => storage.entries(range),
    snapshotMeta: () => storage.snapshotMeta(),
    loadSnapshot: () => storage.loadSnapshot(),
    save: async (batch) => {
      disk.beginWrite();
      await storage.save(batch);
      disk.endWrite(storage);
    },
    saveSnapshot: async (meta, data) => {
      checks.beforeSnapshot(meta, data);
      disk.beginWrite();
      await storage.saveSnapshot(meta, data);
      disk.endWrite(storage);
      await checks.afterSnapshot(meta);
    },
    compact: async (index) => {
      checks.beforeCompacting(index);
      await storage.compact(index);
    },
    [Symbol.asyncDispose]: () => storage[Symbol.asyncDispose](),
  };
}

class StorageChecker {
  readonly #options: CheckedStorageOptions;
  #saved = 0;
  /** Index of a local snapshot that no compaction has followed yet. */
  #uncompacted: number | undefined;
  #newest: number;

  constructor(options: CheckedStorageOptions) {
    this.#options = options;
    this.#newest = options.storage.snapshotMeta()?.index ?? 0;
  }

  beforeSnapshot(meta: SnapshotMeta, data: Uint8Array): void {
    const { context, storage, self, appliedIndex } = this.#options;
    const isOwn = storage.term(meta.index) === meta.term;
    const kind = isOwn ? "its own" : "another node's";
    context.trace(() => `${self} writes ${kind} snapshot ${meta.index}.${meta.term}`);
    const { checker } = context;
    const problem =
      checker.findSnapshotProblem({ meta, data }) ??
      checker.findConfigurationProblem({ meta, data }, storage);
    if (problem !== undefined) this.#reportViolation(`snapshot at ${meta.index} ${problem}`);
    const applied = appliedIndex() ?? Number.POSITIVE_INFINITY;
    if (isOwn && meta.index > applied) {
      this.#reportViolation(`snapshot at ${meta.index} is beyond the applied index ${applied}`);
    }
    this.#checkIsNewer(meta);
    if (!isOwn) return;
    const uncompacted = this.#uncompacted;
    if (uncompacted !== undefined) {
      this.#reportViolation(`no compaction followed the snapshot at ${uncompacted}`);
    }
    this.#uncompacted = meta.index;
  }

  async afterSnapshot(meta: SnapshotMeta): Promise<void> {
    this.#checkIsNewer(meta);
    this.#newest = meta.index;
    this.#saved += 1;
    const files = await this.#options.disk.snapshotFiles();
    if (files !== undefined && files < Math.min(keptFiles, this.#saved)) {
      this.#reportViolation(`only ${files} snapshots are left after the one at ${meta.index}`);
    }
  }

  beforeCompacting(index: number): void {
    const { context, storage } = this.#options;
    const { retainedEntries } = context.swarm.snapshots;
    const newest = storage.snapshotMeta()?.index ?? 0;
    this.#uncompacted = undefined;
    if (index > Math.max(0, newest - retainedEntries)) {
      this.#reportViolation(`compacted up to ${index} for the snapshot at ${newest}`);
    }
  }

  #checkIsNewer({ index }: SnapshotMeta): void {
    if (index <= this.#newest) {
      this.#reportViolation(`snapshot at ${index} replaces the one at ${this.#newest}`);
    }
  }

  #reportViolation(text: string): void {
    const { context, self } = this.#options;
    context.reportViolation(`${self}: ${text}`);
  }
}
