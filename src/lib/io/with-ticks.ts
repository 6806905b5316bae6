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
      const tick = Promise.withResolvers<undefined>();
      const timer = setTimeout(tick.resolve, Math.min(everyMs, longestTimerMs), undefined);
      const result = await Promise.race([next, tick.promise]);
      clearTimeout(timer);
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
