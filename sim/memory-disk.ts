import { type Random, randomBelow } from "../src/lib/index.ts";
import {
  type GenerationFile,
  noGenerations,
} from "../src/node/identity/stale-disk/generation-store.ts";
import { type LogStorage, MemoryLogStorage, type SnapshotMeta } from "../src/raft/index.ts";
import { AppliedProposals } from "../src/raft/runner/applied-proposals.ts";
import type { SimProcess } from "./gossip/process.ts";

const neverAborted = new AbortController().signal;

/** A simulated node's durable state, which survives crashes and power loss. */
export class MemoryDisk {
  incarnation = 0;
  /** The encoded offline queue. */
  queuedChanges: Uint8Array | undefined;
  generations = noGenerations;
  /** Maximum write latency. Raised to simulate a slow disk. */
  maxWriteMs = 3;
  #log = new MemoryLogStorage();
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Stores a snapshot, as if the node had run before. */
  seed(meta: SnapshotMeta, state: Uint8Array): void {
    this.#log.saveSnapshotNow(meta, new AppliedProposals().encode(state));
    const hardState = { ...this.#log.hardState(), term: meta.term, commit: meta.index };
    this.#log.saveNow({ hardState, entries: [] });
  }

  /** Replaces the contents with a copy of another disk's, as a VM snapshot or a clone does. */
  copyFrom(source: MemoryDisk): void {
    this.incarnation = source.incarnation;
    this.queuedChanges = source.queuedChanges;
    this.generations = source.generations;
    this.#log = source.#log.copy();
  }

  /** Opens the file of disk generations for one process. A write in flight dies with it. */
  openGenerations(process: SimProcess): GenerationFile {
    return {
      load: () => this.generations,
      save: (content) =>
        this.#write(process, () => {
          this.generations = content;
        }),
    };
  }

  /** Opens the Raft log for one process. Writes still in flight when it dies are lost. */
  open(process: SimProcess): LogStorage {
    const log = this.#log;
    const write = (perform: () => void) => this.#write(process, perform);
    return {
      hardState: () => log.hardState(),
      firstIndex: () => log.firstIndex(),
      lastIndex: () => log.lastIndex(),
      term: (index) => log.term(index),
      entries: (range) => log.entries(range),
      snapshotMeta: () => log.snapshotMeta(),
      save: (batch) => write(() => log.saveNow(batch)),
      saveSnapshot: (meta, data) => write(() => log.saveSnapshotNow(meta, data)),
      loadSnapshot: () => log.loadSnapshot(),
      compact: (index) => write(() => log.compactNow(index)),
      [Symbol.asyncDispose]: async () => undefined,
    };
  }

  async #write(process: SimProcess, perform: () => void): Promise<void> {
    const ms = 1 + randomBelow(this.#random, this.maxWriteMs);
    await process.clock.sleep(ms, { signal: neverAborted });
    perform();
  }
}
