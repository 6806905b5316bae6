import type { SaveBatch } from "../../src/raft/log-storage.ts";
import { MemoryLogStorage } from "../../src/raft/memory-log-storage.ts";
import type { Snapshot } from "../../src/raft/raft-log.ts";
import type { RaftSimContext } from "./context.ts";
import { isNew, isOutdated, type OpenedLog, type SimStore, type StoreTask } from "./store.ts";

export type AfterDelay = (run: () => void) => void;

type Write = { readonly tasks: readonly StoreTask[]; readonly done: () => void };

/**
 * A fast in-memory store for the Raft simulation. A crash keeps a random prefix of the tasks of the
 * write in progress, since each task is atomic on a real disk.
 */
export class MemoryStore implements SimStore {
  readonly #context: RaftSimContext;
  readonly #afterDelay: AfterDelay;
  readonly #storage = new MemoryLogStorage();
  #queue: Write[] = [];
  #generation = 0;

  constructor(context: RaftSimContext, afterDelay: AfterDelay) {
    this.#context = context;
    this.#afterDelay = afterDelay;
  }

  open(first: SaveBatch | undefined, done: (log: OpenedLog) => void): void {
    if (first !== undefined && isNew(this.#storage)) this.#storage.saveNow(first);
    done({ storage: this.#storage, snapshot: this.#storage.snapshotNow() });
  }

  write(tasks: readonly StoreTask[], done: () => void): void {
    this.#queue.push({ tasks, done });
    if (this.#queue.length === 1) this.#startNext();
  }

  loadSnapshot(done: (snapshot: Snapshot | undefined) => void): void {
    done(this.#storage.snapshotNow());
  }

  crash(): void {
    this.#generation += 1;
    const tasks = this.#queue[0]?.tasks ?? [];
    for (const task of tasks.slice(0, this.#context.below(tasks.length + 1))) this.#perform(task);
    this.#queue = [];
  }

  #startNext(): void {
    const generation = this.#generation;
    this.#afterDelay(() => {
      if (generation !== this.#generation) return;
      const write = this.#queue.shift();
      for (const task of write?.tasks ?? []) this.#perform(task);
      if (this.#queue.length > 0) this.#startNext();
      write?.done();
    });
  }

  #perform(task: StoreTask): void {
    if (task.kind === "save") {
      this.#storage.saveNow(task.batch);
      return;
    }
    if (isOutdated(this.#storage, task)) return;
    this.#storage.saveSnapshotNow(task.meta, task.data);
    if (task.compactTo !== undefined) this.#storage.compactNow(task.compactTo);
  }
}
