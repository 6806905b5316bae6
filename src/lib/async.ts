/**
 * Cancellation, timeouts and backoff. Time comes from the injected clock, so all of this runs in
 * the simulator. Adapters without a clock use `timeoutSignal` of `io/system.ts`.
 */

import type { Clock } from "./clock.ts";
import { formatSeconds } from "./units.ts";

/** The options of an operation that can be cancelled. */
export type Abortable = { readonly signal: AbortSignal };

type TimeoutOptions = Abortable & {
  readonly timeoutMs: number;
  /** The abort reason on expiry. Default: a `TimeoutError`, as from `AbortSignal.timeout`. */
  readonly reason?: Error;
};

/** Calls `listener` once when `signal` aborts, or at once if it has. Disposing unsubscribes. */
export function onAbort(signal: AbortSignal, listener: () => void): Disposable {
  if (signal.aborted) listener();
  else signal.addEventListener("abort", listener, { once: true });
  return { [Symbol.dispose]: () => signal.removeEventListener("abort", listener) };
}

/**
 * Settles like `promise`, or rejects with `toError()` if `signal` aborts first. The work behind the
 * promise is not cancelled, and its later failure is ignored.
 */
export function raceAbort<T>(
  promise: Promise<T>,
  signal: AbortSignal,
  toError = (): unknown => signal.reason,
): Promise<T> {
  if (signal.aborted) {
    promise.catch(() => undefined);
    return Promise.reject(toError());
  }
  const aborted = Promise.withResolvers<never>();
  const subscription = onAbort(signal, () => aborted.reject(toError()));
  return Promise.race([promise, aborted.promise]).finally(subscription[Symbol.dispose]);
}

/** Shared, because an abort without a reason captures a stack trace each time. */
const disposed = new Error("The deadline was disposed.");

/**
 * A signal that aborts with `signal` or after `timeoutMs`, until it is disposed. Disposal frees the
 * timer and the link to `signal` at once, where `AbortSignal.timeout` and `AbortSignal.any` would
 * wake an idle process and wait for the garbage collector.
 */
export function deadline(
  clock: Pick<Clock, "sleep">,
  { timeoutMs, signal, reason }: TimeoutOptions,
): Abortable & Disposable {
  const controller = new AbortController();
  const timer = new AbortController();
  const link = onAbort(signal, () => {
    timer.abort(disposed);
    controller.abort(signal.reason);
  });
  clock.sleep(timeoutMs, { signal: timer.signal }).then(
    () => controller.abort(reason ?? new TimeoutError(timeoutMs)),
    () => undefined,
  );
  return {
    signal: controller.signal,
    [Symbol.dispose]: () => {
      link[Symbol.dispose]();
      timer.abort(disposed);
    },
  };
}

/** Runs `work` under a {@link deadline}. The signal is valid only until `work` settles. */
export async function withTimeout<T>(
  clock: Pick<Clock, "sleep">,
  options: TimeoutOptions,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  using limit = deadline(clock, options);
  return await work(limit.signal);
}

export class TimeoutError extends Error {
  override readonly name = "TimeoutError";

  constructor(timeoutMs: number) {
    super(`Timed out after ${formatSeconds(timeoutMs)}.`);
  }
}

/** Whether an error or abort reason comes from an expired deadline or timeout signal. */
export function isTimeout(reason: unknown): boolean {
  return reason instanceof Error && reason.name === "TimeoutError";
}

type Backoff = { readonly initialMs: number; readonly maxMs: number; readonly factor?: number };

/** Capped exponential backoff: the delay before retry number `retry`, counted from 0. */
export function backoffMs(retry: number, { initialMs, maxMs, factor = 2 }: Backoff): number {
  return Math.min(initialMs * factor ** retry, maxMs);
}

/** Returns a signal that aborts when the disposal of `stack` reaches this point. */
export function abortOnDispose(stack: DisposableStack | AsyncDisposableStack): AbortSignal {
  const controller = new AbortController();
  stack.defer(() => controller.abort());
  return controller.signal;
}
