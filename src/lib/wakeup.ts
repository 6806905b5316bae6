import type { Clock, SleepOptions } from "./clock.ts";

/**
 * A latched change notification. Wakeups before a `wait` are not lost, and several count as one.
 */
export class Wakeup {
  #isPending = false;
  #resolve: (() => void) | undefined;

  wake(): void {
    this.#isPending = true;
    this.#resolve?.();
  }

  reset(): void {
    this.#isPending = false;
  }

  /**
   * Resolves at the next wakeup. Has no timer or signal, which makes it cheap for a single,
   * frequently woken waiter. Call `wake` to cancel it.
   */
  next(): Promise<void> {
    if (this.#isPending) return Promise.resolve();
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#resolve = resolve;
    return promise;
  }

  /** Resolves at the next wakeup, after `atMostMs`, or when `signal` aborts. Never rejects. */
  async wait(
    clock: Clock,
    { atMostMs, signal, slackMs = 0 }: SleepOptions & { readonly atMostMs: number },
  ): Promise<void> {
    if (this.#isPending || signal.aborted) return;
    const done = new AbortController();
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#resolve = resolve;
    const end = () => resolve();
    signal.addEventListener("abort", end, { once: true });
    const slept = clock.sleep(atMostMs, { signal: done.signal, slackMs }).catch(() => undefined);
    await Promise.race([promise, slept]);
    signal.removeEventListener("abort", end);
    done.abort(woken);
    this.#resolve = undefined;
  }
}

/** Shared, because an abort without a reason captures a stack trace each time. */
const woken = new Error("The wait has ended.");
