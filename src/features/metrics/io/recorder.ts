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
  counterIncrease,
  MetricsHistory,
  type MetricsSample,
  type NetworkBytes,
  type SeriesEntry,
  stepMs,
  type TaskMeter,
  type TaskTotals,
  toUsageRow,
  type UsageRow,
  type UsageTotals,
  usageBetween,
} from "../../../lib/stats/index.ts";
import { type ClusterState, type HostUsage, taskName } from "../../../model/state/index.ts";
import type { TrafficAccumulator } from "./traffic-accumulator.ts";

/** The first sample is taken early, as a baseline for the second. */
const firstMs = 1_000;
const slackMs = 500;
const samplingMs = 300;

/** Returns the last step that every node has sampled by this wall-clock time. */
export function sampledStep(nowMs: number): number {
  return Math.floor((nowMs - slackMs - samplingMs) / stepMs);
}

const zeroTotals: UsageTotals = {
  cpuMs: 0,
  throttledMs: 0,
  receivedBytes: 0,
  sentBytes: 0,
  memoryBytes: 0,
};

type RecorderOptions = {
  readonly state: Pick<ReadableCell<ClusterState>, "get">;
  readonly tasks: TaskMeter;
  readonly traffic: TrafficAccumulator;
  readonly transferred: () => NetworkBytes | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** One node's sample of the last step. */
export type CurrentSample = Omit<MetricsSample, "tasks"> & {
  readonly tasks: ReadonlyMap<TaskId, UsageRow>;
};

type Reading = {
  readonly atMs: number;
  readonly tasks: ReadonlyMap<TaskId, TaskTotals>;
  readonly transferred: NetworkBytes | undefined;
};

/** Samples the host, its tasks and its proxy's routes at each step. */
export class MetricsRecorder {
  readonly history = new MetricsHistory();
  readonly #options: RecorderOptions;
  #reading: Reading | undefined;
  #last: CurrentSample = { node: toUsageRow({}), tasks: new Map(), routes: [] };
  #hostUsage: HostUsage | undefined;
  /** CPU readings since the last sample. There are two per step. */
  #busyMillis: number[] = [];

  constructor(options: RecorderOptions) {
    this.#options = options;
  }

  /** The latest reading. */
  get hostUsage(): HostUsage | undefined {
    return this.#hostUsage;
  }

  recordHostUsage(usage: HostUsage): void {
    this.#hostUsage = usage;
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
        logger.warn(
          { error: messageOf(error) },
          "cannot sample metrics; will retry at the next interval",
        ),
      );
    }
  }

  /** Returns the last sample, plus tasks that started since and the latest host reading. */
  present(): CurrentSample {
    const last = this.#last;
    const newTasks = this.#options.tasks.read((task) => !last.tasks.has(task));
    const tasks = new Map(last.tasks);
    for (const [task, totals] of newTasks)
      tasks.set(task, usageBetween(this.#baselineFor(totals), totals, stepMs));
    const hostRow = Array.from(toUsageRow(this.#hostUsage ?? {}), (value, at) =>
      Number.isNaN(value) ? (last.node[at] ?? value) : value,
    );
    return { ...last, node: hostRow, tasks };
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
    const tasks = new Map<TaskId, UsageRow>();
    for (const [task, totals] of now.tasks) {
      const earlier = before?.tasks.get(task);
      const from = earlier?.sinceMs === totals.sinceMs ? earlier : this.#baselineFor(totals);
      tasks.set(task, usageBetween(from, totals, spanMs));
    }
    const perSecond = (name: keyof NetworkBytes) =>
      (counterIncrease(before?.transferred?.[name], now.transferred?.[name]) * 1_000) / spanMs;
    const busy = this.#busyMillis.splice(0);
    const hostRow = toUsageRow({
      cpuMillis:
        busy.length > 0 ? busy.reduce((a, b) => a + b) / busy.length : this.#hostUsage?.cpuMillis,
      memoryBytes: this.#hostUsage?.memoryBytes,
      receivedBytesPerSecond: perSecond("receivedBytes"),
      sentBytesPerSecond: perSecond("sentBytes"),
    });
    this.#last = { node: hostRow, tasks, routes: await traffic.endStep(options) };
    this.history.add({ ...this.#last, tasks: this.#withNames(tasks) }, now.atMs);
  }

  /**
   * A new task's counters started at zero in this step. The baseline of an older one is unknown.
   */
  #baselineFor({ sinceMs }: TaskTotals): UsageTotals | undefined {
    return elapsedMs(sinceMs, this.#options.clock.now()) < 1.5 * stepMs ? zeroTotals : undefined;
  }

  #withNames(tasks: ReadonlyMap<TaskId, UsageRow>): readonly SeriesEntry<UsageRow>[] {
    const state = this.#options.state.get();
    return [...tasks].flatMap(([id, row]) => {
      const task = state.tasks.get(id);
      return task === undefined ? [] : { service: task.service, name: taskName(state, task), row };
    });
  }
}
