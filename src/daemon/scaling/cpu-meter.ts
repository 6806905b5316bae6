import type { TaskStatus } from "../../cluster/index.ts";
import type { ControlGroup, KernelCounters } from "../../figures/index.ts";
import type { Clock, TaskId } from "../../kernel/index.ts";
import type { Container, ContainerRuntime } from "../../runtime/index.ts";

type CpuMeterOptions = {
  readonly runtime: Pick<ContainerRuntime, "list">;
  readonly counters: Pick<KernelCounters, "groupOf">;
  readonly clock: Pick<Clock, "monotonic">;
};

type Counted = {
  readonly groups: readonly ControlGroup[];
  readonly cpuMs: number;
  readonly atMs: number;
};

/** How busy tasks are, by the kernel's counters. The engine is asked only for those that are new. */
export class CpuMeter {
  readonly #options: CpuMeterOptions;
  #counted: ReadonlyMap<string, Counted> = new Map();

  constructor(options: CpuMeterOptions) {
    this.#options = options;
  }

  /** Thousandths of a CPU since the last call; 0 at first. Without those that cannot be measured. */
  async measure(
    tasks: readonly TaskStatus[],
    options: { readonly signal: AbortSignal },
  ): Promise<ReadonlyMap<TaskId, number>> {
    const { runtime, clock } = this.#options;
    const areKnown = tasks.every((task) => this.#counted.has(lifeOf(task)));
    const containers = areKnown ? [] : await runtime.list(options).catch(() => []);
    const atMs = clock.monotonic();
    const counted = new Map<string, Counted>();
    const used = new Map<TaskId, number>();
    for (const task of tasks) {
      const before = this.#counted.get(lifeOf(task));
      const groups = before?.groups ?? this.#groupsOf(task, containers);
      const cpuMs = groups.reduce((sum, group) => sum + (group.cpuMs() ?? Number.NaN), 0);
      if (groups.length === 0 || Number.isNaN(cpuMs)) continue;
      counted.set(lifeOf(task), { groups, cpuMs, atMs });
      const cpus = before && atMs > before.atMs ? (cpuMs - before.cpuMs) / (atMs - before.atMs) : 0;
      used.set(task.taskId, Math.max(0, cpus * 1_000));
    }
    this.#counted = counted;
    return used;
  }

  #groupsOf(task: TaskStatus, containers: readonly Container[]): readonly ControlGroup[] {
    return containers.flatMap(({ id, taskId, pid }) =>
      taskId === task.taskId && pid !== undefined
        ? (this.#options.counters.groupOf({ id, pid }) ?? [])
        : [],
    );
  }
}

/** Counters begin anew with each start. */
function lifeOf({ taskId, restarts }: TaskStatus): string {
  return `${taskId} ${restarts}`;
}
