// Accumulates the CPU, memory and network usage of this node's tasks.

import type { TaskId } from "../index.ts";
import type { Consumer, KernelCounters } from "./control-group.ts";
import type { Transferred } from "./processes.ts";
import type { Totals } from "./usage.ts";

/** The fields of a runtime's container that the meter needs. */
type Measured = {
  readonly id: string;
  readonly taskId: TaskId;
  readonly pid?: number;
  readonly state: { readonly kind: string; readonly startedAtMs?: number };
  /** Has an address if the container has its own network namespace. */
  readonly network?: { readonly address?: string };
};

export type TaskCounters = Pick<KernelCounters, "groupOf"> & {
  familyOf(pid: number): Consumer;
  transferredBy(pid: number): Transferred | undefined;
};

/** Totals over a task's containers. They accumulate as long as any of them runs. */
export type TaskTotals = Totals & {
  /** The wall-clock time at which counting began. */
  readonly sinceMs: number;
};

type Life = {
  readonly consumer: Consumer;
  last?: Totals;
  /** The number of network reads that may still be skipped while it uses no CPU. */
  rests?: number;
};
type Counted = { readonly totals: TaskTotals; readonly lives: ReadonlyMap<string, Life> };

/**
 * Limited, because the kernel can forward packets for a container that uses no CPU, such as a
 * router.
 */
const maxRests = 5;

const counterNames = ["cpuMs", "throttledMs", "receivedBytes", "sentBytes"] as const;

/**
 * Reads kernel files and never calls the engine. Totals are cumulative, so readers do not affect
 * each other.
 */
export class TaskMeter {
  readonly #containers: () => readonly Measured[];
  readonly #counters: TaskCounters;
  readonly #counted = new Map<TaskId, Counted>();

  constructor(containers: () => readonly Measured[], counters: TaskCounters) {
    this.#containers = containers;
    this.#counters = counters;
  }

  /** Omits tasks whose processes are not visible to the daemon. */
  read(isWanted: (task: TaskId) => boolean = () => true): ReadonlyMap<TaskId, TaskTotals> {
    const running = Map.groupBy(
      this.#containers().filter(({ state }) => state.kind === "running"),
      ({ taskId }) => taskId,
    );
    for (const task of this.#counted.keys()) if (!running.has(task)) this.#counted.delete(task);
    const read = new Map<TaskId, TaskTotals>();
    for (const [task, containers] of running) {
      const counted = isWanted(task) && this.#count(containers, this.#counted.get(task));
      if (!counted) continue;
      this.#counted.set(task, counted);
      read.set(task, counted.totals);
    }
    return read;
  }

  #count(containers: readonly Measured[], before: Counted | undefined): Counted | undefined {
    const sums: { -readonly [Name in keyof TaskTotals]: TaskTotals[Name] } = {
      cpuMs: undefined,
      throttledMs: undefined,
      receivedBytes: undefined,
      sentBytes: undefined,
      sinceMs: Math.min(...containers.map(({ state }) => state.startedAtMs ?? 0)),
      ...before?.totals,
      memoryBytes: undefined,
    };
    const lives = new Map<string, Life>();
    let isSeen = false;
    for (const { id, pid, network } of containers) {
      if (pid === undefined) continue;
      const key = `${id} ${pid}`;
      const life = before?.lives.get(key) ?? { consumer: this.#consumerOf(id, pid) };
      lives.set(key, life);
      const networkOf = network?.address === undefined ? undefined : pid;
      // The other containers of a pod use its network too.
      const now = this.#totalsOf(life, networkOf, containers.length === 1);
      if (now === undefined) continue;
      for (const name of counterNames) {
        const [was = 0, is] = [life.last?.[name], now[name]];
        // A process that leaves the tree takes its CPU time with it.
        if (is !== undefined) sums[name] = (sums[name] ?? 0) + Math.max(0, is - was);
      }
      if (now.memoryBytes !== undefined)
        sums.memoryBytes = (sums.memoryBytes ?? 0) + now.memoryBytes;
      life.last = now;
      isSeen = true;
    }
    return isSeen ? { totals: sums, lives } : undefined;
  }

  #consumerOf(id: string, pid: number): Consumer {
    return this.#counters.groupOf({ id, pid }) ?? this.#counters.familyOf(pid);
  }

  #totalsOf(life: Life, networkOf: number | undefined, isAlone: boolean): Totals | undefined {
    const { consumer, last, rests = 0 } = life;
    const own = consumer.consumption();
    if (own === undefined) return undefined;
    if (rests > 0 && own.cpuMs === last?.cpuMs) {
      life.rests = rests - 1;
      return { ...last, ...own };
    }
    const { receivedBytes, sentBytes } =
      (networkOf === undefined ? undefined : this.#counters.transferredBy(networkOf)) ?? last ?? {};
    // Received bytes do not indicate activity, since broadcasts reach every container on a bridge.
    life.rests = isAlone && sentBytes === last?.sentBytes ? maxRests : 0;
    return { ...own, receivedBytes, sentBytes };
  }
}
