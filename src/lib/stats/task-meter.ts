// Accumulates the CPU, memory and network usage of this node's tasks.

import type { TaskId } from "../index.ts";
import type { KernelCounters, UsageSource } from "./cgroup.ts";
import type { NetworkBytes } from "./processes.ts";
import type { UsageTotals } from "./usage.ts";

/** The fields of a runtime's container that the meter needs. */
type MeteredContainer = {
  readonly id: string;
  readonly taskId: TaskId;
  readonly pid?: number;
  readonly state: { readonly kind: string; readonly startedAtMs?: number };
  /** Has an address if the container has its own network namespace. */
  readonly network?: { readonly address?: string };
};

export type TaskCounters = Pick<KernelCounters, "findCgroup"> & {
  measureProcessTree(pid: number): UsageSource;
  readNetworkBytes(pid: number): NetworkBytes | undefined;
};

/** Totals over a task's containers. They accumulate as long as any of them runs. */
export type TaskTotals = UsageTotals & {
  /** The wall-clock time at which counting began. */
  readonly sinceMs: number;
};

type ContainerRun = {
  readonly source: UsageSource;
  last?: UsageTotals;
  /** The number of network reads that may still be skipped while it uses no CPU. */
  skipsLeft?: number;
};
type TaskState = { readonly totals: TaskTotals; readonly runs: ReadonlyMap<string, ContainerRun> };

/**
 * Limited, because the kernel can forward packets for a container that uses no CPU, such as a
 * router.
 */
const maxSkippedReads = 5;

const counterNames = ["cpuMs", "throttledMs", "receivedBytes", "sentBytes"] as const;

/**
 * Reads kernel files and never calls the engine. Totals are cumulative, so readers do not affect
 * each other.
 */
export class TaskMeter {
  readonly #containers: () => readonly MeteredContainer[];
  readonly #counters: TaskCounters;
  readonly #tasks = new Map<TaskId, TaskState>();

  constructor(containers: () => readonly MeteredContainer[], counters: TaskCounters) {
    this.#containers = containers;
    this.#counters = counters;
  }

  /** Omits tasks whose processes are not visible to the daemon. */
  read(isSelected: (task: TaskId) => boolean = () => true): ReadonlyMap<TaskId, TaskTotals> {
    const running = Map.groupBy(
      this.#containers().filter(({ state }) => state.kind === "running"),
      ({ taskId }) => taskId,
    );
    for (const task of this.#tasks.keys()) if (!running.has(task)) this.#tasks.delete(task);
    const read = new Map<TaskId, TaskTotals>();
    for (const [task, containers] of running) {
      const state = isSelected(task) && this.#accumulate(containers, this.#tasks.get(task));
      if (!state) continue;
      this.#tasks.set(task, state);
      read.set(task, state.totals);
    }
    return read;
  }

  #accumulate(
    containers: readonly MeteredContainer[],
    before: TaskState | undefined,
  ): TaskState | undefined {
    const sums: { -readonly [Name in keyof TaskTotals]: TaskTotals[Name] } = {
      cpuMs: undefined,
      throttledMs: undefined,
      receivedBytes: undefined,
      sentBytes: undefined,
      sinceMs: Math.min(...containers.map(({ state }) => state.startedAtMs ?? 0)),
      ...before?.totals,
      memoryBytes: undefined,
    };
    const runs = new Map<string, ContainerRun>();
    let isSeen = false;
    for (const { id, pid, network } of containers) {
      if (pid === undefined) continue;
      const key = `${id} ${pid}`;
      const run = before?.runs.get(key) ?? { source: this.#findSource(id, pid) };
      runs.set(key, run);
      const networkPid = network?.address === undefined ? undefined : pid;
      // The other containers of a pod use its network too.
      const now = this.#readTotals(run, networkPid, containers.length === 1);
      if (now === undefined) continue;
      for (const name of counterNames) {
        const [previous = 0, current] = [run.last?.[name], now[name]];
        // A process that leaves the tree takes its CPU time with it.
        if (current !== undefined) sums[name] = (sums[name] ?? 0) + Math.max(0, current - previous);
      }
      if (now.memoryBytes !== undefined)
        sums.memoryBytes = (sums.memoryBytes ?? 0) + now.memoryBytes;
      run.last = now;
      isSeen = true;
    }
    return isSeen ? { totals: sums, runs } : undefined;
  }

  #findSource(id: string, pid: number): UsageSource {
    return this.#counters.findCgroup({ id, pid }) ?? this.#counters.measureProcessTree(pid);
  }

  #readTotals(
    run: ContainerRun,
    networkPid: number | undefined,
    isAlone: boolean,
  ): UsageTotals | undefined {
    const { source, last, skipsLeft = 0 } = run;
    const usage = source.consumption();
    if (usage === undefined) return undefined;
    if (skipsLeft > 0 && usage.cpuMs === last?.cpuMs) {
      run.skipsLeft = skipsLeft - 1;
      return { ...last, ...usage };
    }
    const { receivedBytes, sentBytes } =
      (networkPid === undefined ? undefined : this.#counters.readNetworkBytes(networkPid)) ??
      last ??
      {};
    // Received bytes do not indicate activity, since broadcasts reach every container on a bridge.
    run.skipsLeft = isAlone && sentBytes === last?.sentBytes ? maxSkippedReads : 0;
    return { ...usage, receivedBytes, sentBytes };
  }
}
