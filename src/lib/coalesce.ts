import type { Clock, ReadableCell } from "./index.ts";

/**
 * Calls `action` after any of the cells changes: at most once per `delayMs`, and always after the
 * last change. Returns a function that unsubscribes.
 */
export function coalesceChanges(
  cells: readonly ReadableCell<unknown>[],
  action: () => void,
  { delayMs, clock }: { readonly delayMs: number; readonly clock: Clock },
): () => void {
  const stopping = new AbortController();
  let isScheduled = false;
  const schedule = () => {
    if (isScheduled) return;
    isScheduled = true;
    const act = () => {
      isScheduled = false;
      action();
    };
    // Rejects only on unsubscribe.
    clock.sleep(delayMs, { signal: stopping.signal }).then(act, () => undefined);
  };
  const stops = cells.map((cell) => cell.subscribe(schedule));
  return () => {
    for (const stop of stops) stop();
    stopping.abort();
  };
}
