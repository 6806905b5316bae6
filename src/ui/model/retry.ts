import { backoffMs, type Clock } from "../../lib/index.ts";

export type Lifetime = { readonly clock: Clock; readonly signal: AbortSignal };

const backoff = { initialMs: 250, maxMs: 8_000 };

/**
 * Reconnects a stream with exponential backoff until `signal` aborts. The backoff resets only after
 * a long-lived attempt, since a stream that opens and breaks at once is a failure too.
 */
export async function reconnectForever(
  attempt: () => Promise<void>,
  onEnd: (error: unknown) => void,
  { clock, signal }: Lifetime,
): Promise<void> {
  for (let retry = 0; !signal.aborted; retry += 1) {
    const startedMs = clock.monotonic();
    const error = await attempt().then(
      () => new Error("The daemon is shutting down. The UI reconnects when it is back."),
      (thrown: unknown) => thrown,
    );
    if (signal.aborted) return;
    onEnd(error);
    if (clock.monotonic() - startedMs > backoff.maxMs) retry = 0;
    await clock.sleep(backoffMs(retry, backoff), { signal }).catch(() => undefined);
  }
}
