import type { MetricHistory, MetricValues } from "../../../api/contract/index.ts";
import {
  historySteps,
  type MetricsPoint,
  stepMs,
  sumTraffic,
  sumUsage,
} from "../../../lib/stats/index.ts";
import { computeMetrics } from "./metric-rows.ts";
import type { NodeHistory } from "./usage-codec.ts";

/**
 * Merges the nodes' histories into one series per metric, from the oldest step that any has. With
 * `isRouted`, a step without requests is 0 instead of null.
 */
export function mergeMetricSeries(
  histories: readonly NodeHistory[],
  { atMs, isRouted }: { readonly atMs: number; readonly isRouted: boolean },
): Pick<MetricHistory, "series"> & { readonly fromMs: number } {
  const aligned = histories
    .filter(({ points }) => points.length > 0)
    .map(({ ageMs, points }) => {
      const newest = Math.round((atMs - ageMs) / stepMs);
      return { points, newest, oldest: newest - points.length + 1 };
    });
  if (aligned.length === 0) return { fromMs: Math.floor(atMs / stepMs) * stepMs, series: {} };
  const newest = Math.max(...aligned.map((each) => each.newest));
  // A step that some node has not finished yet would look like a dip.
  const last = aligned.some((each) => each.newest === newest - 1) ? newest - 1 : newest;
  const first = Math.max(last - historySteps + 1, Math.min(...aligned.map(({ oldest }) => oldest)));
  const hasTraffic =
    isRouted || aligned.some(({ points }) => points.some(({ traffic }) => traffic?.length));
  const steps = Array.from({ length: last - first + 1 }, (_, at) =>
    mergePoints(
      aligned.flatMap(({ points, oldest }) => points[first + at - oldest] ?? []),
      hasTraffic,
    ),
  );
  const series: MetricHistory["series"] = {};
  for (const name of Object.keys(steps[0] ?? {}) as (keyof MetricValues)[]) {
    const values = steps.map((metrics) => metrics[name]);
    if (values.some((value) => value !== null)) series[name] = values;
  }
  return { fromMs: first * stepMs, series };
}

function mergePoints(points: readonly MetricsPoint[], hasTraffic: boolean): MetricValues {
  const usage = points.map((point) => point.usage).filter((row) => row !== undefined);
  const traffic = points.map((point) => point.traffic).filter((row) => row !== undefined);
  const isCounted = hasTraffic && traffic.length > 0;
  return computeMetrics(sumUsage(usage), isCounted ? sumTraffic(traffic) : undefined);
}
