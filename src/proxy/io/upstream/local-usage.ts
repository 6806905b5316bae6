import type { TaskId } from "../../../lib/index.ts";

/** How many requests, relays and tunnels each task of this node is serving. */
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

  /** Not at each end: a map that loses and gains keys all the time makes old garbage. */
  forgetUnused(): void {
    for (const [task, count] of this.#counts) if (count === 0) this.#counts.delete(task);
  }
}
