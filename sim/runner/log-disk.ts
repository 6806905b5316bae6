import { type Random, randomBelow } from "../../src/lib/index.ts";
import type { EntryId, HardState, LogStorage } from "../../src/raft/index.ts";
import { openFileLogStorage } from "../../src/raft/io/file-log-storage.ts";
import type { EventQueue } from "../event-queue.ts";
import type { SimProcess } from "../gossip/process.ts";
import { MemoryDisk } from "../memory-disk.ts";
import { SimDisk } from "../raft/sim-disk.ts";

const directory = "/raft";

export type LogDiskOptions = {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly store: "memory" | "file";
  readonly segmentBytes: number;
  readonly maxWriteMs: number;
};

type DurableState = {
  readonly hardState: HardState;
  readonly snapshotIndex: number;
  readonly last: EntryId;
};

/**
 * One host's log storage, in memory or as production files on a simulated disk. Checks that no
 * durable state is lost across restarts.
 */
export class LogDisk {
  readonly #options: LogDiskOptions;
  readonly #memory: MemoryDisk;
  readonly #files: SimDisk;
  #process: SimProcess | undefined;
  /** The last known durable state, which must survive a crash. */
  #durable: DurableState | undefined;
  #isWriting = false;

  constructor(options: LogDiskOptions) {
    this.#options = options;
    const { random, queue } = options;
    this.#memory = new MemoryDisk(random);
    this.#files = new SimDisk({
      random,
      afterDelay: (run) => {
        const ms = 1 + randomBelow(random, this.#memory.maxWriteMs);
        queue.after(ms, () => this.#process?.dispatch(run));
      },
      onSettled: () => undefined,
    });
    this.maxWriteMs = options.maxWriteMs;
  }

  set maxWriteMs(ms: number) {
    this.#memory.maxWriteMs = ms;
  }

  /** Opens the log for one process. @throws if durable state was lost. */
  async open(process: SimProcess): Promise<LogStorage> {
    this.#process = process;
    const { store, segmentBytes } = this.#options;
    const log =
      store === "memory"
        ? this.#memory.open(process)
        : await openFileLogStorage({ directory, disk: this.#files, segmentBytes });
    this.#compare(log);
    return log;
  }

  /** Marks a write as in flight. A crash may keep or lose it. */
  beginWrite(): void {
    this.#isWriting = true;
  }

  /** Records the durable state after a write. */
  endWrite(log: LogStorage): void {
    this.#isWriting = false;
    this.#durable = readDurableState(log);
  }

  crash({ losesPower }: { readonly losesPower: boolean }): void {
    this.#process = undefined;
    this.#files.crash({ losesPower });
  }

  /** Counts the snapshot files. Undefined for the in-memory store. */
  async snapshotFiles(): Promise<number | undefined> {
    if (this.#options.store === "memory") return undefined;
    const names = await this.#files.list(directory);
    return names.filter((name) => name.endsWith(".snapshot")).length;
  }

  #compare(log: LogStorage): void {
    const old = this.#durable;
    if (old === undefined) return;
    const now = readDurableState(log);
    const { term, vote, commitIndex } = old.hardState;
    const hasVote = now.hardState.term > term || vote === undefined || now.hardState.vote === vote;
    const isPreserved =
      now.hardState.term >= term &&
      hasVote &&
      now.hardState.commitIndex >= commitIndex &&
      now.snapshotIndex >= old.snapshotIndex;
    const isSame = now.last.index === old.last.index && now.last.term === old.last.term;
    if (!isPreserved || !(isSame || this.#isWriting)) {
      throw new Error(`the disk held ${JSON.stringify(old)}, but now holds ${JSON.stringify(now)}`);
    }
    this.#isWriting = false;
    this.#durable = now;
  }
}

function readDurableState(log: LogStorage): DurableState {
  const index = log.lastIndex();
  return {
    hardState: log.hardState(),
    snapshotIndex: log.snapshotMeta()?.index ?? 0,
    last: { index, term: log.term(index) ?? 0 },
  };
}
