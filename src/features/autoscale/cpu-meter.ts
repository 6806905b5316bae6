import type { Clock, TaskId } from "../../lib/index.ts";
import type { TaskMeter } from "../../lib/stats/index.ts";
import type { TaskStatus } from "../../model/state/index.ts";

/** How busy tasks are, at the pace of whoever scales them. */
export class CpuMeter {
  readonly #meter: TaskMeter;
  readonly #clock: Pick<Clock, "monotonic">;
  #cpuMs: ReadonlyMap<string, number> = new Map();
  #atMs = 0;

  constructor(meter: TaskMeter, clock: Pick<Clock, "monotonic">) {
    this.#meter = meter;
    this.#clock = clock;
  }

  /** Thousandths of a CPU since the last call; 0 at first. Without those that cannot be measured. */
  measure(tasks: readonly TaskStatus[]): ReadonlyMap<TaskId, number> {
    const atMs = this.#clock.monotonic();
    const wanted = new Set(tasks.map(({ taskId }) => taskId));
    const totals = this.#meter.read((task) => wanted.has(task));
    const counted = new Map<string, number>();
    const used = new Map<TaskId, number>();
    for (const task of tasks) {
      const cpuMs = totals.get(task.taskId)?.cpuMs;
      if (cpuMs === undefined) continue;
      counted.set(lifeOf(task), cpuMs);
      const before = this.#cpuMs.get(lifeOf(task)) ?? cpuMs;
      const cpus = atMs > this.#atMs ? (cpuMs - before) / (atMs - this.#atMs) : 0;
      used.set(task.taskId, Math.max(0, cpus * 1_000));
    }
    this.#cpuMs = counted;
    this.#atMs = atMs;
    return used;
  }
}

/** What a program burns at a new start says nothing of the load either. */
function lifeOf({ taskId, restarts }: TaskStatus): string {
  return `${taskId} ${restarts}`;
}
