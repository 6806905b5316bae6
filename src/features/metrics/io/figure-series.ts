import type { MetricHistory, MetricValues } from "../../../api/contract/index.ts";
import {
  historySteps,
  type Point,
  stepMs,
  sumOfTraffic,
  sumOfUsage,
} from "../../../lib/stats/index.ts";
import { figuresOf } from "./figure-rows.ts";
import type { Past } from "./shares.ts";

/**
 * Merges the nodes' histories into one series per metric, from the oldest step that any has. With
 * `isRouted`, a step without requests is 0 instead of null.
 */
export function seriesOf(
  shares: readonly Past[],
  { atMs, isRouted }: { readonly atMs: number; readonly isRouted: boolean },
): Pick<MetricHistory, "series"> & { readonly fromMs: number } {
  const placed = shares
    .filter(({ points }) => points.length > 0)
    .map(({ ageMs, points }) => {
      const newest = Math.round((atMs - ageMs) / stepMs);
      return { points, newest, oldest: newest - points.length + 1 };
    });
  if (placed.length === 0) return { fromMs: Math.floor(atMs / stepMs) * stepMs, series: {} };
  const newest = Math.max(...placed.map((each) => each.newest));
  // A step that some node has not finished yet would look like a dip.
  const last = placed.some((each) => each.newest === newest - 1) ? newest - 1 : newest;
  const first = Math.max(last - historySteps + 1, Math.min(...placed.map(({ oldest }) => oldest)));
  const hasTraffic =
    isRouted || placed.some(({ points }) => points.some(({ traffic }) => traffic?.length));
  const steps = Array.from({ length: last - first + 1 }, (_, at) =>
    merged(
      placed.flatMap(({ points, oldest }) => points[first + at - oldest] ?? []),
      hasTraffic,
    ),
  );
  const series: MetricHistory["series"] = {};
  for (const name of Object.keys(steps[0] ?? {}) as (keyof MetricValues)[]) {
    const values = steps.map((figures) => figures[name]);
    if (values.some((value) => value !== null)) series[name] = values;
  }
  return { fromMs: first * stepMs, series };
}

function merged(points: readonly Point[], hasTraffic: boolean): MetricValues {
  const usage = points.map((point) => point.usage).filter((row) => row !== undefined);
  const traffic = points.map((point) => point.traffic).filter((row) => row !== undefined);
  const isCounted = hasTraffic && traffic.length > 0;
  return figuresOf(sumOfUsage(usage), isCounted ? sumOfTraffic(traffic) : undefined);
}
