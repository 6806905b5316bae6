import { ticksPerMs } from "./stopwatch.ts";

/**
 * The upper ends of the histogram's buckets; one more takes the rest. They are the same on every
 * machine, so that histograms are merged by adding them. Other ends need other protocols.
 */
export const latencyBoundsMs: readonly number[] = [
  0.25, 0.5, 1, 1.6, 2.5, 3.5, 5, 7, 10, 16, 25, 35, 50, 70, 100, 160, 250, 350, 500, 700, 1_000,
  1_600, 2_500, 3_500, 5_000, 7_000, 10_000, 16_000, 25_000, 35_000, 60_000,
];
const bounds = Int32Array.from(latencyBoundsMs, (ms) => ms * ticksPerMs);

/** Where a row of traffic has what. The answers of 1xx to 5xx come first. */
export const trafficAt = { serverErrors: 4, broken: 5, waitedMs: 6, buckets: 7 } as const;
export const trafficWidth: number = trafficAt.buckets + bounds.length + 1;

/** Counts of requests, or the same for each second. Zeros at the end may be left out. */
export type Traffic = ArrayLike<number>;

/** Counts the requests of one route, without making any object. */
export class Tally {
  readonly #counts = new Float64Array(trafficWidth);
  #isEmpty = true;

  /** One that no replica was asked for, and whose time says nothing. */
  count(status: number): void {
    this.#add(Math.min(((status / 100) | 0) - 1, trafficAt.serverErrors), 1);
  }

  /** One whose answer began after so many ticks. */
  time(status: number, ticks: number): void {
    let bucket = 0;
    while (bucket < bounds.length && ticks > (bounds[bucket] ?? 0)) bucket += 1;
    this.count(status);
    this.#add(trafficAt.waitedMs, ticks);
    this.#add(trafficAt.buckets + bucket, 1);
  }

  /** An answer that was counted as a good one did not come to its end. */
  brokeOff(): void {
    this.#add(trafficAt.broken, 1);
  }

  /** What was counted since the call before; undefined when nothing was. */
  take(): readonly number[] | undefined {
    if (this.#isEmpty) return undefined;
    const counts = [...this.#counts];
    counts[trafficAt.waitedMs] = (counts[trafficAt.waitedMs] ?? 0) / ticksPerMs;
    this.#counts.fill(0);
    this.#isEmpty = true;
    return counts;
  }

  #add(at: number, amount: number): void {
    this.#counts[at] = (this.#counts[at] ?? 0) + amount;
    this.#isEmpty = false;
  }
}
