import {
  heldPerServiceMax,
  letThroughAtOnce,
  letThroughDialsMax,
  letThroughEveryMs,
} from "../limits.ts";

type Held = {
  readonly isReady: () => boolean;
  readonly hasLeft: () => boolean;
  readonly untilMs: number;
  readonly resolve: (mayGo: boolean) => void;
};

type DemandOptions = { readonly nowMs: () => number; readonly onHeld: () => void };

/** Counts what is asked of a service that scales by itself, and holds it while no replica serves. */
export class ServiceDemand {
  /** Undefined for a service that never sleeps: nothing waits for it. */
  holdMs: number | undefined;
  isAsleep = false;
  readonly #options: DemandOptions;
  readonly #waiting = new Set<Held>();
  /** Their replica has come. All at once they would overflow the backlog of its listener. */
  readonly #due = new Set<Held>();
  #timer: NodeJS.Timeout | undefined;
  /** Let through, and not connected yet. */
  #dials = 0;
  #open = 0;
  /** The times of all uses, from `#takenAtMs` to `#countedAtMs`. */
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

  /** So many uses begin, or end where it is negative. 0 is one that takes no time: a datagram. */
  count(change: number): void {
    this.#settle();
    this.#open += change;
    this.#wasUsed = true;
    if (change < 0 && this.#due.size > 0) this.#letThrough(1);
  }

  /** Since it was last taken. What is held is no load: a slow start would look like a crowd. */
  take(): { readonly concurrency: number; readonly isUsed: boolean } {
    this.#settle();
    const ms = this.#countedAtMs - this.#takenAtMs;
    const concurrency = ms > 0 ? this.#busyMs / ms : this.#open;
    const isUsed = this.#wasUsed || this.#open + this.held > 0;
    this.#takenAtMs = this.#countedAtMs;
    this.#busyMs = 0;
    this.#wasUsed = false;
    return { concurrency, isUsed };
  }

  /**
   * What `attempt` finds, as soon as there is a replica to try; undefined where none has come in
   * time, or too many wait. An attempt that fails must have sent nothing.
   */
  async reach<Found>(
    isReady: () => boolean,
    attempt: () => Promise<Found | undefined>,
    hasLeft: () => boolean = () => false,
  ): Promise<Found | undefined> {
    const untilMs = this.#options.nowMs() + (this.holdMs ?? 0);
    this.#wasUsed = true;
    if (this.holdMs === undefined || isReady()) {
      // Those who wait to be accepted are load: a replica that is overrun shows little else.
      this.count(1);
      const found = await attempt().finally(() => this.count(-1));
      // Else it has fallen asleep during the attempt.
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

  /** To be called after each table, and every second. */
  review(): void {
    for (const held of this.#due) {
      if (this.#options.nowMs() < held.untilMs) continue;
      this.#due.delete(held);
      held.resolve(false);
    }
    for (const held of this.#waiting) {
      if (held.hasLeft()) held.resolve(false);
      else if (held.isReady()) this.#due.add(held);
      else if (this.#isOver(held.untilMs)) held.resolve(false);
      else continue;
      this.#waiting.delete(held);
    }
    if (this.#timer === undefined) this.#pace();
  }

  #hold(waiter: Omit<Held, "resolve">): Promise<boolean> | false {
    if (this.#isOver(waiter.untilMs) || this.held >= heldPerServiceMax) return false;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.#waiting.add({ ...waiter, resolve });
    this.#options.onHeld();
    return promise;
  }

  #isOver(untilMs: number): boolean {
    return this.holdMs === undefined || this.#options.nowMs() >= untilMs;
  }

  /** Each use that ends lets the next one through; this is for uses that last. */
  #pace(): void {
    this.#letThrough(letThroughAtOnce);
    this.#timer =
      this.#due.size === 0 ? undefined : setTimeout(() => this.#pace(), letThroughEveryMs);
  }

  #letThrough(count: number): void {
    for (const held of this.#due.values().take(Math.min(count, letThroughDialsMax - this.#dials))) {
      this.#dials += 1;
      this.#due.delete(held);
      held.resolve(true);
    }
  }

  #settle(): void {
    const nowMs = this.#options.nowMs();
    this.#busyMs += this.#open * (nowMs - this.#countedAtMs);
    this.#countedAtMs = nowMs;
  }
}
