import type { Clock, TaskId } from "../../lib/index.ts";
import type { TaskMeter } from "../../lib/stats/index.ts";
import type { TaskStatus } from "../../model/state/index.ts";

type TaskUsage = { readonly cpuMillis: number; readonly memoryBytes: number | undefined };

/** Measures the CPU and memory usage of tasks for the polls of the autoscaler. */
export class UsageMeter {
  readonly #meter: TaskMeter;
  readonly #clock: Pick<Clock, "monotonic">;
  #cpuMs: ReadonlyMap<string, number> = new Map();
  #atMs = 0;

  constructor(meter: TaskMeter, clock: Pick<Clock, "monotonic">) {
    this.#meter = meter;
    this.#clock = clock;
  }

  /**
   * Returns each task's working set, and its millicores since the previous call, which are 0 for its
   * first sample. Omits tasks that cannot be measured.
   */
  measure(tasks: readonly TaskStatus[]): ReadonlyMap<TaskId, TaskUsage> {
    const atMs = this.#clock.monotonic();
    const taskIds = new Set(tasks.map(({ taskId }) => taskId));
    const totals = this.#meter.read((task) => taskIds.has(task));
    const samples = new Map<string, number>();
    const usage = new Map<TaskId, TaskUsage>();
    for (const task of tasks) {
      const total = totals.get(task.taskId);
      if (total?.cpuMs === undefined) continue;
      const { cpuMs, memoryBytes } = total;
      samples.set(sampleKey(task), cpuMs);
      const before = this.#cpuMs.get(sampleKey(task)) ?? cpuMs;
      const cpus = atMs > this.#atMs ? (cpuMs - before) / (atMs - this.#atMs) : 0;
      usage.set(task.taskId, { cpuMillis: Math.max(0, cpus * 1_000), memoryBytes });
    }
    this.#cpuMs = samples;
    this.#atMs = atMs;
    return usage;
  }
}

/** Includes the restart count, so that the CPU time of a restart is not counted as load. */
function sampleKey({ taskId, restarts }: TaskStatus): string {
  return `${taskId} ${restarts}`;
}
