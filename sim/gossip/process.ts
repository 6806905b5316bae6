import type { Clock, NodeId } from "../../src/lib/index.ts";
import type { EventQueue } from "../event-queue.ts";
import { type SharedCores, SimThread, type Work } from "./cpu.ts";

/**
 * A simulated process with its own clock. It can be paused, and once it dies its timers never fire.
 */
export class SimProcess {
  readonly id: NodeId;
  readonly clock: Clock;
  /** Offset of its wall clock from the true time. */
  wallErrorMs = 0;
  isUp = true;
  isPaused = false;
  readonly startedAtMs: number;
  /** Without it, work takes no time. */
  readonly thread: SimThread | undefined;
  readonly #queue: EventQueue;
  readonly #onWake: () => void;
  /** Events deferred while it is paused. */
  #backlog: (() => void)[] = [];

  constructor(
    id: NodeId,
    options: {
      readonly queue: EventQueue;
      /** Clock speed relative to true time. */
      readonly clockRate: number;
      readonly cores?: SharedCores | undefined;
      readonly onWake: () => void;
    },
  ) {
    this.id = id;
    this.#queue = options.queue;
    this.#onWake = options.onWake;
    this.startedAtMs = this.#queue.now;
    const { clockRate, cores } = options;
    this.thread = cores && new SimThread(this.#queue, cores);
    const monotonic = () => Math.floor(this.#queue.now * clockRate);
    this.clock = {
      now: () => 1_700_000_000_000 + monotonic() + this.wallErrorMs,
      monotonic,
      sleep: (ms, { signal }) => this.#sleep(ms / clockRate, signal),
    };
  }

  /** Runs an event in the process: when it has time, on resume if paused, or never if dead. */
  dispatch(run: () => void): void {
    if (this.thread === undefined || this.isPaused) this.#runNow(run);
    else this.thread.enqueue(() => this.#runNow(run));
  }

  /** Accounts for work that the process does now. */
  charge(work: Work, count = 1): void {
    this.thread?.charge(work, count);
  }

  #runNow(run: () => void): void {
    if (!this.isUp) return;
    if (this.isPaused) {
      this.#backlog.push(run);
      return;
    }
    this.#onWake();
    run();
  }

  resume(): void {
    this.isPaused = false;
    for (const run of this.#backlog.splice(0)) this.dispatch(run);
  }

  #sleep(ms: number, signal: AbortSignal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    if (signal.aborted) {
      reject(signal.reason);
      return promise;
    }
    let isSettled = false;
    const abort = () => {
      isSettled = true;
      reject(signal.reason);
    };
    signal.addEventListener("abort", abort, { once: true });
    this.#queue.after(ms, () => {
      if (isSettled) return;
      this.dispatch(() => {
        if (isSettled) return;
        isSettled = true;
        signal.removeEventListener("abort", abort);
        resolve();
      });
    });
    return promise;
  }
}

/** Returns a promise that never settles. */
export function never(): Promise<never> {
  return new Promise(() => undefined);
}
