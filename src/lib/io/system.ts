// The real clock and random source, with timer coalescing and arbitrarily long timeouts.

import { randomBytes } from "node:crypto";
import type { Clock, Random } from "../index.ts";

/** 24.8 days. Node fires a longer timer after one millisecond. */
export const longestTimerMs = 2 ** 31 - 1;

export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  // Cheaper than `node:timers/promises`, which captures a stack trace on every abort.
  sleep: (ms, { signal, slackMs = 0 }) => {
    if (signal.aborted) return Promise.reject(signal.reason);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const end = () => {
      clearTimeout(timer);
      slackSleepers.delete(sleeper);
      signal.removeEventListener("abort", end);
      if (signal.aborted) reject(signal.reason);
      else resolve();
    };
    const sleeper = { fromMs: performance.now() + ms - slackMs, end };
    let timer: NodeJS.Timeout | undefined;
    const wake = () => {
      end();
      fireSlackTimers();
    };
    setLongTimeout(ms + slackMs, wake, (next) => {
      timer = next;
    });
    if (slackMs > 0) slackSleepers.add(sleeper);
    signal.addEventListener("abort", end, { once: true });
    return promise;
  },
};

/**
 * A signal that aborts after `ms` of real time, however long, or with `parent`. It needs no disposal
 * and does not keep the process alive. Frequent callers use `deadline`, which cancels its timer.
 */
export function timeoutSignal(ms: number, parent?: AbortSignal): AbortSignal {
  if (parent !== undefined) return AbortSignal.any([parent, timeoutSignal(ms)]);
  if (ms <= longestTimerMs) return AbortSignal.timeout(ms);
  const controller = new AbortController();
  const message = "The operation was aborted due to timeout";
  setLongTimeout(
    ms,
    () => controller.abort(new DOMException(message, "TimeoutError")),
    (timer) => timer.unref(),
  );
  return controller.signal;
}

/** Calls `done` after any delay by chaining timers. `onTimer` receives each of them. */
function setLongTimeout(
  ms: number,
  done: () => void,
  onTimer: (timer: NodeJS.Timeout) => void,
): void {
  const remainingMs = ms - longestTimerMs;
  const next = remainingMs > 0 ? () => setLongTimeout(remainingMs, done, onTimer) : done;
  onTimer(setTimeout(next, Math.min(Math.max(ms, 0), longestTimerMs)));
}

/** The pending sleeps that have slack. */
const slackSleepers = new Set<{ readonly fromMs: number; readonly end: () => void }>();

/** Ends all sleeps that are within their slack. Call it when the process is awake anyway. */
export function fireSlackTimers(): void {
  if (slackSleepers.size === 0) return;
  const now = performance.now();
  for (const { fromMs, end } of slackSleepers) if (fromMs <= now) end();
}

/** System entropy, 48 bits per draw. */
export const systemRandom: Random = {
  next: () => randomBytes(6).readUIntBE(0, 6) / 2 ** 48,
};
