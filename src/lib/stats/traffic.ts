// Merges request histograms, and derives rates and latency percentiles from them.

import { latencyBoundsMs, type Traffic, trafficAt, trafficWidth } from "./tally.ts";

export function sumOfTraffic(rows: Iterable<Traffic>): Float64Array {
  const sum = new Float64Array(trafficWidth);
  for (const row of rows) {
    for (let at = 0; at < row.length; at += 1) sum[at] = (sum[at] ?? 0) + (row[at] ?? 0);
  }
  return sum;
}

/** Summarizes a row of rates. The percentiles are null if there were no requests. */
export function trafficFigures(rates: Traffic | undefined) {
  const sum = (from: number, to: number) => (rates ? sumOf(rates, from, to) : null);
  const percentile = (share: number) => (rates ? percentileMs(rates, share) : null);
  return {
    requestsPerSecond: sum(0, trafficAt.serverErrors),
    failuresPerSecond: sum(trafficAt.serverErrors, trafficAt.broken),
    p50Ms: percentile(0.5),
    p95Ms: percentile(0.95),
    p99Ms: percentile(0.99),
  };
}

/** Interpolates linearly within a bucket. The overflow bucket yields its lower bound. */
function percentileMs(row: Traffic, share: number): number | null {
  let left = share * sumOf(row, trafficAt.buckets, trafficWidth - 1);
  if (left === 0) return null;
  let fromMs = 0;
  for (const [bucket, toMs] of latencyBoundsMs.entries()) {
    const count = row[trafficAt.buckets + bucket] ?? 0;
    if (left <= count) return fromMs + ((toMs - fromMs) * left) / count;
    left -= count;
    fromMs = toMs;
  }
  return fromMs;
}

function sumOf(row: Traffic, first: number, last: number): number {
  let sum = 0;
  for (let at = first; at <= last; at += 1) sum += row[at] ?? 0;
  return sum;
}
