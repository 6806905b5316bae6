/**
 * The injected source of time: the system clock in production, and a virtual one in tests and
 * `sim/`.
 */
export interface Clock {
  /** Wall-clock time in Unix milliseconds, for timestamps. It can jump. */
  now(): number;
  /** Monotonic time in milliseconds, for durations and timeouts. */
  monotonic(): number;
  /** Resolves after `ms`, or rejects with the signal's reason if that aborts first. */
  sleep(ms: number, options: SleepOptions): Promise<void>;
}

export type SleepOptions = {
  readonly signal: AbortSignal;
  /**
   * How much earlier or later the sleep may end, so that timers can be coalesced. Wakeups are the
   * main cost of an idle node.
   */
  readonly slackMs?: number;
};

/** Clocks that differ by more than this are wrong, not merely out of sync. */
export const maxClockSkewMs = 300_000;

/** Whether a timestamp of a past event comes from a clock that was ahead. Never wait for one. */
export function isFarAhead(timestampMs: number, nowMs: number): boolean {
  return timestampMs > nowMs + maxClockSkewMs;
}

/** The wall time since an event, to compare with a timeout. Infinite if {@link isFarAhead}. */
export function elapsedMs(sinceMs: number, nowMs: number): number {
  return isFarAhead(sinceMs, nowMs) ? Number.POSITIVE_INFINITY : nowMs - sinceMs;
}
