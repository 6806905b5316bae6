// Samples the resource usage and traffic of this node every ten seconds, and keeps the history.

import {
  type Abortable,
  type Clock,
  elapsedMs,
  type Logger,
  messageOf,
  type ReadableCell,
  type TaskId,
} from "../../../lib/index.ts";
import {
  type Entry,
  growthOf,
  History,
  type Sample,
  stepMs,
  type TaskMeter,
  type TaskTotals,
  type Totals,
  type Transferred,
  type Usage,
  usageBetween,
  usageOf,
} from "../../../lib/stats/index.ts";
import { type ClusterState, type MachineUsage, taskName } from "../../../model/state/index.ts";
import type { TrafficLedger } from "./traffic-ledger.ts";

/** The first sample is taken early, as a baseline for the second. */
const firstMs = 1_000;
const slackMs = 500;
const samplingMs = 300;

/** Returns the last step that every node has sampled by this wall-clock time. */
export function sampledStep(nowMs: number): number {
  return Math.floor((nowMs - slackMs - samplingMs) / stepMs);
}

const nothingYet: Totals = {
  cpuMs: 0,
  throttledMs: 0,
  receivedBytes: 0,
  sentBytes: 0,
  memoryBytes: 0,
};

type RecorderOptions = {
  readonly state: Pick<ReadableCell<ClusterState>, "get">;
  readonly tasks: TaskMeter;
  readonly traffic: TrafficLedger;
  readonly transferred: () => Transferred | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** One node's sample of the last step. */
export type Present = Omit<Sample, "tasks"> & { readonly tasks: ReadonlyMap<TaskId, Usage> };

type Reading = {
  readonly atMs: number;
  readonly tasks: ReadonlyMap<TaskId, TaskTotals>;
  readonly transferred: Transferred | undefined;
};

/** Samples the host, its tasks and its proxy's routes at each step. */
export class Recorder {
  readonly history = new History();
  readonly #options: RecorderOptions;
  #reading: Reading | undefined;
  #last: Present = { machine: usageOf({}), tasks: new Map(), routes: [] };
  #machine: MachineUsage | undefined;
  /** CPU readings since the last sample. There are two per step. */
  #busyMillis: number[] = [];

  constructor(options: RecorderOptions) {
    this.#options = options;
  }

  /** The latest reading. */
  get machine(): MachineUsage | undefined {
    return this.#machine;
  }

  noteMachine(usage: MachineUsage): void {
    this.#machine = usage;
    this.#busyMillis.push(usage.cpuMillis);
  }

  /**
   * Runs until the signal aborts. All nodes sample at multiples of ten seconds on their wall
   * clocks.
   */
  async run({ signal }: Abortable): Promise<void> {
    const { clock, logger } = this.#options;
    for (let waitMs = firstMs; ; waitMs = stepMs + firstMs - ((clock.now() + firstMs) % stepMs)) {
      await clock.sleep(waitMs, { slackMs, signal });
      await this.#sample({ signal }).catch((error: unknown) =>
        logger.warn({ error: messageOf(error) }, "cannot sample metrics"),
      );
    }
  }

  /** Returns the last sample, plus tasks that started since and the latest host reading. */
  present(): Present {
    const last = this.#last;
    const newcomers = this.#options.tasks.read((task) => !last.tasks.has(task));
    const tasks = new Map(last.tasks);
    for (const [task, totals] of newcomers)
      tasks.set(task, usageBetween(this.#originOf(totals), totals, stepMs));
    const machine = Array.from(usageOf(this.#machine ?? {}), (figure, at) =>
      Number.isNaN(figure) ? (last.machine[at] ?? figure) : figure,
    );
    return { ...last, machine, tasks };
  }

  async #sample(options: Abortable): Promise<void> {
    const { clock, traffic } = this.#options;
    const before = this.#reading;
    const now = {
      atMs: clock.monotonic(),
      tasks: this.#options.tasks.read(),
      transferred: this.#options.transferred(),
    };
    this.#reading = now;
    const spanMs = before === undefined ? stepMs : now.atMs - before.atMs;
    const tasks = new Map<TaskId, Usage>();
    for (const [task, totals] of now.tasks) {
      const earlier = before?.tasks.get(task);
      const from = earlier?.sinceMs === totals.sinceMs ? earlier : this.#originOf(totals);
      tasks.set(task, usageBetween(from, totals, spanMs));
    }
    const perSecond = (name: keyof Transferred) =>
      (growthOf(before?.transferred?.[name], now.transferred?.[name]) * 1_000) / spanMs;
    const busy = this.#busyMillis.splice(0);
    const machine = usageOf({
      cpuMillis:
        busy.length > 0 ? busy.reduce((a, b) => a + b) / busy.length : this.#machine?.cpuMillis,
      memoryBytes: this.#machine?.memoryBytes,
      receivedBytesPerSecond: perSecond("receivedBytes"),
      sentBytesPerSecond: perSecond("sentBytes"),
    });
    this.#last = { machine, tasks, routes: await traffic.endStep(options) };
    this.history.add({ ...this.#last, tasks: this.#named(tasks) }, now.atMs);
  }

  /**
   * A new task's counters started at zero in this step. The baseline of an older one is unknown.
   */
  #originOf({ sinceMs }: TaskTotals): Totals | undefined {
    return elapsedMs(sinceMs, this.#options.clock.now()) < 1.5 * stepMs ? nothingYet : undefined;
  }

  #named(tasks: ReadonlyMap<TaskId, Usage>): readonly Entry<Usage>[] {
    const state = this.#options.state.get();
    return [...tasks].flatMap(([id, row]) => {
      const task = state.tasks.get(id);
      return task === undefined ? [] : { service: task.service, name: taskName(state, task), row };
    });
  }
}
