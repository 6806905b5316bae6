import { longestTimerMs } from "./system.ts";

/** The stream's values, and `undefined` whenever `everyMs` pass without one. */
export async function* withTicks<T>(
  stream: AsyncIterable<T>,
  { everyMs, end }: { readonly everyMs: number; readonly end: () => void },
): AsyncIterable<T | undefined> {
  const iterator = stream[Symbol.asyncIterator]();
  let next = iterator.next();
  try {
    for (;;) {
      const timer = new AbortController();
      const tick = new Promise<undefined>((resolve) => {
        const handle = setTimeout(() => resolve(undefined), Math.min(everyMs, longestTimerMs));
        timer.signal.addEventListener("abort", () => clearTimeout(handle));
      });
      const result = await Promise.race([next, tick]);
      timer.abort();
      if (result === undefined) {
        yield undefined;
      } else if (result.done === true) {
        return;
      } else {
        next = iterator.next();
        yield result.value;
      }
    }
  } finally {
    // A stream that waits for its next value can only be ended from outside.
    end();
    await next.catch(() => undefined);
    await iterator.return?.();
  }
}
