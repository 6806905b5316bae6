import { type Random, randomBelow, type TaskId } from "../../src/lib/index.ts";
import { emptyTable, type IndexedTable } from "../../src/proxy/table/indexed-table.ts";
import type { SimProcess } from "../gossip/process.ts";

/** A host's simulated proxy process. It outlives the daemon, but not a power loss. */
export class SimProxy {
  table: IndexedTable = emptyTable;
  /** The maximum time to apply a route table. It is higher during a slowdown. */
  maxDelayMs = 20;
  readonly #random: Random;
  readonly #busyRate: number;
  readonly #now: () => number;
  /** When each task's in-flight requests finish. Drawn on first use. */
  readonly #busyUntilMs = new Map<TaskId, number>();

  constructor(options: {
    readonly random: Random;
    readonly now: () => number;
    /** The fraction of draining tasks that have a request in flight. */
    readonly busyRate: number;
  }) {
    this.#random = options.random;
    this.#busyRate = options.busyRate;
    this.#now = options.now;
  }

  /** Whether a request may still reach the task from here. */
  routesTo(taskId: TaskId): boolean {
    const { ports, hostRoutes } = this.table;
    return [...ports.values(), ...hostRoutes.values()]
      .flat()
      .some(({ backend }) => backend.endpoints.some((endpoint) => endpoint.taskId === taskId));
  }

  isBusyWith(taskId: TaskId): boolean {
    return (this.#busyUntilMs.get(taskId) ?? 0) > this.#now();
  }

  /** Creates the proxy client for one daemon process. */
  clientFor({ clock }: SimProcess) {
    return {
      previous: this.table === emptyTable ? undefined : this.table,
      setTable: async (table: IndexedTable, { signal }: { readonly signal: AbortSignal }) => {
        await clock.sleep(1 + randomBelow(this.#random, this.maxDelayMs), { signal });
        this.table = table;
        return { problems: [] };
      },
      problems: async () => [],
      inUse: async (tasks: readonly TaskId[]) => {
        return new Map(tasks.map((task) => [task, this.#requestsTo(task)]));
      },
    };
  }

  #requestsTo(taskId: TaskId): number {
    if (!this.#busyUntilMs.has(taskId)) {
      const lastsMs = this.#random.next() < this.#busyRate ? this.#random.next() * 4_000 : 0;
      this.#busyUntilMs.set(taskId, this.#now() + lastsMs);
    }
    return this.isBusyWith(taskId) ? 1 : 0;
  }
}
