import {
  heldPerServiceMax,
  releaseBatchSize,
  releaseDialsMax,
  releaseIntervalMs,
} from "../limits.ts";

type HeldRequest = {
  readonly isReady: () => boolean;
  readonly hasLeft: () => boolean;
  readonly untilMs: number;
  readonly resolve: (isReleased: boolean) => void;
};

type DemandOptions = { readonly nowMs: () => number; readonly onHeld: () => void };

/** Measures the concurrency of an autoscaled service, and holds traffic while it has no replica. */
export class ServiceDemand {
  /** Undefined if the service cannot scale to zero, in which case nothing is held. */
  holdMs: number | undefined;
  isAsleep = false;
  readonly #options: DemandOptions;
  readonly #waiting = new Set<HeldRequest>();
  /**
   * Held requests whose replica is ready. Releasing all at once would overflow its listen backlog.
   */
  readonly #due = new Set<HeldRequest>();
  #timer: NodeJS.Timeout | undefined;
  /** Released requests that are still connecting. */
  #dials = 0;
  #open = 0;
  /** The total duration of all uses between `#takenAtMs` and `#countedAtMs`. */
  #busyMs = 0;
  #takenAtMs: number;
  #countedAtMs: number;
  #wasUsed = false;

  constructor(options: DemandOptions) {
    this.#options = options;
    this.#takenAtMs = options.nowMs();
    this.#countedAtMs = this.#takenAtMs;
  }

  get held(): number {
    return this.#waiting.size + this.#due.size;
  }

  /** Adjusts the number of open uses. 0 records an instantaneous one, such as a datagram. */
  count(change: number): void {
    this.#accumulate();
    this.#open += change;
    this.#wasUsed = true;
    if (change < 0 && this.#due.size > 0) this.#release(1);
  }

  /**
   * Returns and resets the metrics. Held requests are excluded, or a slow start would look like
   * load.
   */
  take(): { readonly concurrency: number; readonly isUsed: boolean } {
    this.#accumulate();
    const ms = this.#countedAtMs - this.#takenAtMs;
    const concurrency = ms > 0 ? this.#busyMs / ms : this.#open;
    const isUsed = this.#wasUsed || this.#open + this.held > 0;
    this.#takenAtMs = this.#countedAtMs;
    this.#busyMs = 0;
    this.#wasUsed = false;
    return { concurrency, isUsed };
  }

  /**
   * Runs `attempt` once a replica is ready. Returns undefined on timeout or if too many requests
   * are held. A failed attempt must not have sent anything.
   */
  async runWhenReady<Found>(
    isReady: () => boolean,
    attempt: () => Promise<Found | undefined>,
    hasLeft: () => boolean = () => false,
  ): Promise<Found | undefined> {
    const untilMs = this.#options.nowMs() + (this.holdMs ?? 0);
    this.#wasUsed = true;
    if (this.holdMs === undefined || isReady()) {
      // Pending connects count as load, since an overloaded replica shows little else.
      this.count(1);
      const found = await attempt().finally(() => this.count(-1));
      // Otherwise the service scaled to zero during the attempt.
      if (found !== undefined || isReady()) return found;
    }
    while (await this.#hold({ isReady, hasLeft, untilMs })) {
      const found = await attempt().finally(() => {
        this.#dials -= 1;
      });
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** Releases or expires held requests. Call it after each table, and every second. */
  review(): void {
    for (const held of this.#due) {
      if (this.#options.nowMs() < held.untilMs) continue;
      this.#due.delete(held);
      held.resolve(false);
    }
    for (const held of this.#waiting) {
      if (held.hasLeft()) held.resolve(false);
      else if (held.isReady()) this.#due.add(held);
      else if (this.#isExpired(held.untilMs)) held.resolve(false);
      else continue;
      this.#waiting.delete(held);
    }
    if (this.#timer === undefined) this.#pace();
  }

  #hold(waiter: Omit<HeldRequest, "resolve">): Promise<boolean> | false {
    if (this.#isExpired(waiter.untilMs) || this.held >= heldPerServiceMax) return false;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.#waiting.add({ ...waiter, resolve });
    this.#options.onHeld();
    return promise;
  }

  #isExpired(untilMs: number): boolean {
    return this.holdMs === undefined || this.#options.nowMs() >= untilMs;
  }

  /** Releases on a timer, for long-lived uses. Each finished use also releases one request. */
  #pace(): void {
    this.#release(releaseBatchSize);
    this.#timer =
      this.#due.size === 0 ? undefined : setTimeout(() => this.#pace(), releaseIntervalMs);
  }

  #release(count: number): void {
    for (const held of this.#due.values().take(Math.min(count, releaseDialsMax - this.#dials))) {
      this.#dials += 1;
      this.#due.delete(held);
      held.resolve(true);
    }
  }

  #accumulate(): void {
    const nowMs = this.#options.nowMs();
    this.#busyMs += this.#open * (nowMs - this.#countedAtMs);
    this.#countedAtMs = nowMs;
  }
}
