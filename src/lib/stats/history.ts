// Stores the last hour of a node's metrics in a bounded amount of memory.

import type { ServiceKey } from "../index.ts";
import { type TrafficRow, trafficWidth } from "./request-histogram.ts";
import { sumTraffic } from "./traffic.ts";
import { sumUsage, type UsageRow, usageWidth } from "./usage.ts";

export const stepMs = 10_000;
/** One hour. */
export const historySteps = 360;
/** Above this size, the oldest steps are dropped early. */
export const historyMaxBytes: number = 8 * 1024 * 1024;

/** V8's memory overhead for a step's objects, a list element, and a series key with its name. */
const overheadBytes = { step: 700, element: 8, key: 150 };

/** Identifies a time series: a slot such as `web.2`, or a route to the service. */
export type SeriesKey = { readonly service: ServiceKey; readonly name: string };

export type SeriesEntry<Row> = SeriesKey & { readonly row: Row };

/** A node's measurements for one step. */
export type MetricsSample = {
  readonly node: UsageRow;
  readonly tasks: readonly SeriesEntry<UsageRow>[];
  /** The rates of the routes that had requests. Undefined if the proxy did not respond. */
  readonly routes: readonly SeriesEntry<TrafficRow>[] | undefined;
};

export type SeriesSelection = {
  /** Selects the node's usage instead of that of tasks. */
  readonly isNode?: boolean | undefined;
  readonly task?: ((task: SeriesKey) => boolean) | undefined;
  readonly route?: ((route: SeriesKey) => boolean) | undefined;
};

/** The aggregate of a selection in one step. Undefined means unknown. */
export type MetricsPoint = {
  readonly usage: UsageRow | undefined;
  readonly traffic: TrafficRow | undefined;
};

type Step = {
  readonly number: number;
  readonly tasks: readonly SeriesKey[];
  readonly routes: readonly SeriesKey[] | undefined;
  /** The node's row, then one row per task, then one per route. */
  readonly values: Float32Array;
  /** Includes the lists and keys that no later step shares. */
  bytes: number;
};

/**
 * Stored by step rather than by task, so only active series use memory and a task's history
 * outlives it.
 */
export class MetricsHistory {
  readonly #maxBytes: number;
  readonly #steps: Step[] = [];
  #bytes = 0;
  #newestAtMs = 0;

  constructor(maxBytes: number = historyMaxBytes) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The monotonic time of the last sample. */
  get newestAtMs(): number {
    return this.#newestAtMs;
  }

  add({ node, tasks, routes }: MetricsSample, atMs: number): void {
    const last = this.#steps.at(-1);
    const values = new Float32Array(
      (1 + tasks.length) * usageWidth + (routes?.length ?? 0) * trafficWidth,
    );
    values.set(node);
    for (const [at, { row }] of tasks.entries()) values.set(row, (1 + at) * usageWidth);
    for (const [at, { row }] of (routes ?? []).entries())
      values.set(row, (1 + tasks.length) * usageWidth + at * trafficWidth);
    const taskKeys = internKeys(tasks, last?.tasks ?? []);
    const routeKeys = routes && internKeys(routes, last?.routes ?? []);
    const elapsedSteps = Math.max(1, Math.round((atMs - this.#newestAtMs) / stepMs));
    const step = {
      number: (last?.number ?? 0) + elapsedSteps,
      tasks: taskKeys.keys,
      routes: routeKeys?.keys,
      values,
      bytes: overheadBytes.step + values.byteLength + taskKeys.bytes + (routeKeys?.bytes ?? 0),
    };
    // Charge shared data to the later step, which keeps it alive.
    const sharedBytes = taskKeys.sharedBytes + (routeKeys?.sharedBytes ?? 0);
    if (last !== undefined) last.bytes -= sharedBytes;
    this.#bytes += step.bytes - sharedBytes;
    this.#steps.push(step);
    this.#newestAtMs = atMs;
    for (let [oldest = step] = this.#steps; oldest !== step; [oldest = step] = this.#steps) {
      if (this.#bytes <= this.#maxBytes && step.number - oldest.number < historySteps) break;
      this.#bytes -= oldest.bytes;
      this.#steps.shift();
    }
  }

  /** Returns one point per step, oldest first. */
  select(selection: SeriesSelection): readonly MetricsPoint[] {
    const points: MetricsPoint[] = [];
    const first = this.#steps[0]?.number ?? 0;
    for (const step of this.#steps) {
      while (points.length < step.number - first)
        points.push({ usage: undefined, traffic: undefined });
      points.push(aggregateStep(step, selection));
    }
    return points;
  }
}

function aggregateStep(
  { tasks, routes, values }: Step,
  { isNode, task, route }: SeriesSelection,
): MetricsPoint {
  const selectRows = (
    keys: readonly SeriesKey[],
    isSelected: (series: SeriesKey) => boolean,
    { from, width }: { readonly from: number; readonly width: number },
  ) =>
    keys.flatMap((series, at) =>
      isSelected(series) ? [values.subarray(from + at * width, from + (at + 1) * width)] : [],
    );
  const used = isNode
    ? [values.subarray(0, usageWidth)]
    : task && selectRows(tasks, task, { from: usageWidth, width: usageWidth });
  const from = (1 + tasks.length) * usageWidth;
  return {
    usage: used?.length ? sumUsage(used) : undefined,
    traffic:
      route && routes && sumTraffic(selectRows(routes, route, { from, width: trafficWidth })),
  };
}

/** Returns the series keys of `entries`, reusing the previous step's objects where possible. */
function internKeys(entries: readonly SeriesKey[], before: readonly SeriesKey[]) {
  const keyOf = ({ service, name }: SeriesKey) => `${service} ${name}`;
  const known = new Map(before.map((series) => [keyOf(series), series]));
  let shared = 0;
  const keys = entries.map(({ service, name }) => {
    const key = keyOf({ service, name });
    const series = known.get(key);
    if (known.delete(key)) shared += 1;
    return series ?? { service, name };
  });
  const isSame = keys.length === before.length && keys.every((s, at) => s === before[at]);
  const bytes = keys.length * (overheadBytes.element + overheadBytes.key);
  return isSame
    ? { keys: before, bytes, sharedBytes: bytes }
    : { keys, bytes, sharedBytes: shared * overheadBytes.key };
}
