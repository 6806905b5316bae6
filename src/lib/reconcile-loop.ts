import { type Abortable, backoffMs } from "./async.ts";
import type { Clock } from "./clock.ts";
import type { Wakeup } from "./wakeup.ts";

export type ReconcileLoopOptions = {
  readonly reconcile: (options: Abortable) => Promise<void>;
  /** Told of every failed pass, with the pause before the next one. */
  readonly onError: (error: unknown, retryInMs: number) => void;
  readonly clock: Clock;
  /** The longest time between two passes when nothing wakes the loop. */
  readonly resyncMs: number | (() => number);
  readonly retryMaxMs: number;
  /** Woken when what a pass has failed for may be over: it ends the pause before the next. */
  readonly mended?: Wakeup;
};

/**
 * Calls `reconcile` once at the start and then after every wake-up, one call at
 * a time, until `signal` aborts.
 *
 * Level-triggered: a wake-up says that something changed, never what, so any
 * number of them during a pass cause exactly one more. The periodic resync makes
 * a lost wake-up a delay instead of a fault.
 */
export async function runReconcileLoop(
  wakeup: Wakeup,
  { reconcile, onError, clock, resyncMs, retryMaxMs, mended }: ReconcileLoopOptions,
  signal: AbortSignal,
): Promise<void> {
  let failures = 0;
  while (!signal.aborted) {
    wakeup.reset(); // Before the pass: a change during it must not be missed.
    mended?.reset();
    try {
      await reconcile({ signal });
      failures = 0;
      const atMostMs = typeof resyncMs === "number" ? resyncMs : resyncMs();
      await wakeup.wait(clock, { atMostMs, slackMs: atMostMs / 10, signal });
    } catch (error) {
      if (signal.aborted) return;
      const retryInMs = backoffMs(failures, { initialMs: 100, maxMs: retryMaxMs });
      failures += 1;
      onError(error, retryInMs);
      // A wake-up does not cut this short: state changes often in an outage.
      if (mended === undefined) await clock.sleep(retryInMs, { signal }).catch(() => undefined);
      else await mended.wait(clock, { atMostMs: retryInMs, signal });
    }
  }
}
