// Counts a route's requests by status class and latency.

import { ticksPerMs } from "./stopwatch.ts";

/**
 * The upper bounds of the buckets, followed by an overflow bucket. All nodes use the same bounds,
 * so histograms merge by addition. Changing them requires new protocol versions.
 */
export const latencyBoundsMs: readonly number[] = [
  0.25, 0.5, 1, 1.6, 2.5, 3.5, 5, 7, 10, 16, 25, 35, 50, 70, 100, 160, 250, 350, 500, 700, 1_000,
  1_600, 2_500, 3_500, 5_000, 7_000, 10_000, 16_000, 25_000, 35_000, 60_000,
];
const bounds = Int32Array.from(latencyBoundsMs, (ms) => ms * ticksPerMs);

/** Offsets in a traffic row, which starts with the counts of 1xx to 5xx responses. */
export const trafficOffsets = { serverErrors: 4, aborted: 5, latencySumMs: 6, buckets: 7 } as const;
export const trafficWidth: number = trafficOffsets.buckets + bounds.length + 1;

/** Request counts or per-second rates. Trailing zeros may be omitted. */
export type TrafficRow = ArrayLike<number>;

/** Recording a request allocates nothing. */
export class RequestHistogram {
  readonly #counts = new Float64Array(trafficWidth);
  #isEmpty = true;

  /** Records a request that reached no replica, without its latency. */
  count(status: number): void {
    this.#add(Math.min(((status / 100) | 0) - 1, trafficOffsets.serverErrors), 1);
  }

  /** Records a request whose response began after `ticks`. */
  observe(status: number, ticks: number): void {
    let bucket = 0;
    while (bucket < bounds.length && ticks > (bounds[bucket] ?? 0)) bucket += 1;
    this.count(status);
    this.#add(trafficOffsets.latencySumMs, ticks);
    this.#add(trafficOffsets.buckets + bucket, 1);
  }

  /** Records that a response already counted as successful was cut short. */
  countAborted(): void {
    this.#add(trafficOffsets.aborted, 1);
  }

  /** Returns the counts and resets them. Returns undefined if there were no requests. */
  take(): readonly number[] | undefined {
    if (this.#isEmpty) return undefined;
    const counts = [...this.#counts];
    counts[trafficOffsets.latencySumMs] = (counts[trafficOffsets.latencySumMs] ?? 0) / ticksPerMs;
    this.#counts.fill(0);
    this.#isEmpty = true;
    return counts;
  }

  #add(at: number, amount: number): void {
    this.#counts[at] = (this.#counts[at] ?? 0) + amount;
    this.#isEmpty = false;
  }
}
