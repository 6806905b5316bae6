// The shared reconcile loop: level-triggered, with periodic resync and retry backoff.

import { type Abortable, backoffMs, onAbort } from "./async.ts";
import type { Watchable } from "./cell.ts";
import type { Clock } from "./clock.ts";
import { messageOf } from "./errors.ts";
import type { Logger, LogLevel } from "./logger.ts";
import { Wakeup } from "./wakeup.ts";

type Duration = number | (() => number);

type ControllerOptions = {
  /** A change of any of these triggers a pass. */
  readonly watch?: readonly Watchable[];
  /** One pass: compares desired and observed state, then acts. Throws to be retried. */
  readonly reconcile: (options: Abortable) => Promise<unknown>;
  /** Delay before each pass. That pass also covers the changes made during the delay. */
  readonly delayMs?: Duration;
  /** Interval between passes when nothing changes. Without it, an idle controller has no timer. */
  readonly resyncMs?: Duration;
  /** Upper limit of the exponential backoff after a failed pass. */
  readonly retryMaxMs: number;
  /** Read after a failed pass: a wait that the other side demands. It may exceed `retryMaxMs`. */
  readonly retryAfterMs?: () => number;
  /** Logged for each failed pass, with the fields `error` and `retryInMs`. */
  readonly failureMessage: string;
  /** Default: `warn`. */
  readonly failureLevel?: LogLevel;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Stops the controller, for an owner that does not wait for the current pass to end. */
  readonly signal?: AbortSignal;
};

/** A running reconcile loop. Disposal unsubscribes, aborts the current pass and waits for it. */
export interface Controller extends AsyncDisposable {
  /** Aborts when the controller stops. */
  readonly signal: AbortSignal;
  /** The error message of the last completed pass, if it failed. */
  readonly failure: string | undefined;
  /** Requests a pass. This does not shorten a backoff, because state changes often in an outage. */
  wake(): void;
  /** Requests a pass after `ms`. An earlier pass or another call cancels the request. */
  wakeAfter(ms: number): void;
  /** Ends the backoff early, for a caller that knows that the cause of the failure is gone. */
  retryNow(): void;
}

/**
 * Runs `reconcile` once at the start and again after every change, one pass at a time. The first
 * pass begins after this function has returned, so `reconcile` may use the controller.
 *
 * Level-triggered: a wakeup means that something changed, never what, so any number of them during
 * a pass cause exactly one more. The periodic resync turns a missed change into a delay.
 */
export function startController(options: ControllerOptions): Controller {
  return new RunningController(options);
}

const retryInitialMs = 100;
/** Shared, because an abort without a reason captures a stack trace each time. */
const timerCancelled = new Error("The timer was cancelled.");

class RunningController implements Controller {
  readonly #options: ControllerOptions;
  readonly #changed = new Wakeup();
  readonly #retry = new Wakeup();
  readonly #stopping = new AbortController();
  readonly #subscriptions = new DisposableStack();
  readonly #done: Promise<void>;
  #timer: AbortController | undefined;
  readonly signal = this.#stopping.signal;
  failure: string | undefined;

  constructor(options: ControllerOptions) {
    this.#options = options;
    const { watch = [], signal } = options;
    for (const source of watch) this.#subscriptions.defer(source.subscribe(() => this.wake()));
    if (signal?.aborted) this.#stop();
    else if (signal) this.#subscriptions.use(onAbort(signal, () => this.#stop()));
    this.#done = Promise.resolve().then(() => this.#run());
  }

  wake(): void {
    this.#changed.wake();
  }

  wakeAfter(ms: number): void {
    if (this.signal.aborted) return;
    this.#cancelTimer();
    this.#timer = new AbortController();
    // At least 1 ms, so that a deadline in the past cannot spin without time advancing.
    this.#options.clock.sleep(Math.max(1, ms), { signal: this.#timer.signal }).then(
      () => this.wake(),
      () => undefined,
    );
  }

  retryNow(): void {
    this.#retry.wake();
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#stop();
    return this.#done;
  }

  #stop(): void {
    this.#subscriptions.dispose();
    this.#stopping.abort();
    this.#cancelTimer();
    this.wake();
  }

  #cancelTimer(): void {
    this.#timer?.abort(timerCancelled);
    this.#timer = undefined;
  }

  async #run(): Promise<void> {
    const { clock, logger, retryMaxMs, failureMessage, failureLevel = "warn" } = this.#options;
    const { signal } = this;
    let failures = 0;
    while (!signal.aborted) {
      try {
        await this.#pass();
        failures = 0;
        this.failure = undefined;
        await this.#untilDue();
      } catch (error) {
        if (signal.aborted) return;
        const retryInMs = Math.max(
          backoffMs(failures, { initialMs: retryInitialMs, maxMs: retryMaxMs }),
          this.#options.retryAfterMs?.() ?? 0,
        );
        failures += 1;
        this.failure = messageOf(error);
        logger[failureLevel]({ error: this.failure, retryInMs }, failureMessage);
        await this.#retry.wait(clock, { atMostMs: retryInMs, signal });
      }
    }
  }

  async #pass(): Promise<void> {
    const { reconcile, clock } = this.#options;
    const { signal } = this;
    const delayMs = toMs(this.#options.delayMs ?? 0);
    if (delayMs > 0) await clock.sleep(delayMs, { signal });
    signal.throwIfAborted();
    // Reset before the pass, so that a change during it is not missed.
    this.#changed.reset();
    this.#retry.reset();
    this.#cancelTimer();
    await reconcile({ signal });
  }

  #untilDue(): Promise<void> {
    const { resyncMs, clock } = this.#options;
    if (resyncMs === undefined) return this.#changed.next();
    const atMostMs = toMs(resyncMs);
    return this.#changed.wait(clock, { atMostMs, slackMs: atMostMs / 10, signal: this.signal });
  }
}

function toMs(duration: Duration): number {
  return typeof duration === "number" ? duration : duration();
}
