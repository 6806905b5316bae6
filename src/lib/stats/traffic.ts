// Merges request histograms, and derives rates and latency percentiles from them.

import {
  latencyBoundsMs,
  type TrafficRow,
  trafficOffsets,
  trafficWidth,
} from "./request-histogram.ts";

export function sumTraffic(rows: Iterable<TrafficRow>): Float64Array {
  const sum = new Float64Array(trafficWidth);
  for (const row of rows) {
    for (let at = 0; at < row.length; at += 1) sum[at] = (sum[at] ?? 0) + (row[at] ?? 0);
  }
  return sum;
}

/** Summarizes a row of rates. The percentiles are null if there were no requests. */
export function summarizeTraffic(rates: TrafficRow | undefined) {
  const sum = (from: number, to: number) => (rates ? sumRange(rates, from, to) : null);
  const percentile = (quantile: number) => (rates ? percentileMs(rates, quantile) : null);
  return {
    requestsPerSecond: sum(0, trafficOffsets.serverErrors),
    failuresPerSecond: sum(trafficOffsets.serverErrors, trafficOffsets.aborted),
    p50Ms: percentile(0.5),
    p95Ms: percentile(0.95),
    p99Ms: percentile(0.99),
  };
}

/** Interpolates linearly within a bucket. The overflow bucket yields its lower bound. */
function percentileMs(row: TrafficRow, quantile: number): number | null {
  let remaining = quantile * sumRange(row, trafficOffsets.buckets, trafficWidth - 1);
  if (remaining === 0) return null;
  let fromMs = 0;
  for (const [bucket, toMs] of latencyBoundsMs.entries()) {
    const count = row[trafficOffsets.buckets + bucket] ?? 0;
    if (remaining <= count) return fromMs + ((toMs - fromMs) * remaining) / count;
    remaining -= count;
    fromMs = toMs;
  }
  return fromMs;
}

function sumRange(row: TrafficRow, first: number, last: number): number {
  let sum = 0;
  for (let at = first; at <= last; at += 1) sum += row[at] ?? 0;
  return sum;
}
