import { longestTimerMs } from "./system.ts";

/** Yields a stream's values, and `undefined` whenever it has been idle for `everyMs`. */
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
        // `next` may reject while the caller handles this value. The next race then throws that.
        next.catch(() => undefined);
        yield result.value;
      }
    }
  } finally {
    // `return` would wait behind the pending `next`, so the caller must end the stream.
    end();
    await next.catch(() => undefined);
    await iterator.return?.();
  }
}
