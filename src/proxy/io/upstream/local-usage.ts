import type { TaskId } from "../../../lib/index.ts";

/** Counts the requests, relays and tunnels that each local task is serving. */
export class LocalUsage {
  readonly #counts = new Map<TaskId, number>();

  count(task: TaskId): number {
    return this.#counts.get(task) ?? 0;
  }

  begin(task: TaskId): void {
    this.#counts.set(task, this.count(task) + 1);
  }

  end(task: TaskId): void {
    this.#counts.set(task, Math.max(0, this.count(task) - 1));
  }

  /** Prunes periodically: constantly deleting and adding keys creates old generation garbage. */
  prune(): void {
    for (const [task, count] of this.#counts) if (count === 0) this.#counts.delete(task);
  }
}
