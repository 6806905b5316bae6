// The `Clock` implementation for browsers.

import type { Clock } from "../../../lib/index.ts";

/** A longer timeout would overflow and fire immediately. */
const maxTimeoutMs = 2 ** 31 - 1;

export const browserClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  sleep: async (ms, { signal }) => {
    signal.throwIfAborted();
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const timer = setTimeout(resolve, Math.min(ms, maxTimeoutMs));
    signal.addEventListener("abort", resolve);
    await promise;
    clearTimeout(timer);
    signal.removeEventListener("abort", resolve);
    signal.throwIfAborted();
  },
};
