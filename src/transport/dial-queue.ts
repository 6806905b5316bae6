// Limits and prioritizes concurrent dials to other nodes.

/** Maximum concurrent dials. A handshake costs both ends several milliseconds of CPU. */
const maxDials = 4;
/**
 * Maximum concurrent dials to nodes whose last dial failed. Dead nodes use up the full timeout and
 * must not block the others. This also reduces load when many nodes start at once and dials time
 * out for lack of CPU.
 */
const maxRetryDials = 2;

type Waiter = { readonly isRetry: boolean; isAwaited: boolean; readonly begin: () => void };

/** A dial's entry in the queue. */
export type DialTicket = {
  /** Resolves when the dial may start, to the function that releases its permit. */
  readonly admitted: Promise<() => void>;
  /** Marks the dial as one that a caller is waiting for. */
  readonly prioritize: () => void;
};

/**
 * Admits a few dials at a time, alternating between awaited and background ones. An awaited dial
 * therefore does not queue behind all dead nodes, and background dials do not starve.
 */
export class PeerDialQueue {
  #waiting: readonly Waiter[] = [];
  #firstDials = 0;
  #retryDials = 0;
  #wasAwaited = false;

  enqueue(isRetry: boolean): DialTicket {
    const { promise, resolve } = Promise.withResolvers<() => void>();
    const begin = (): void => {
      this.#count(isRetry, 1);
      resolve(() => {
        this.#count(isRetry, -1);
        this.#admit();
      });
    };
    const waiter: Waiter = { isRetry, isAwaited: false, begin };
    this.#waiting = [...this.#waiting, waiter];
    this.#admit();
    const prioritize = (): void => {
      waiter.isAwaited = true;
    };
    return { admitted: promise, prioritize };
  }

  #count(isRetry: boolean, change: 1 | -1): void {
    if (isRetry) this.#retryDials += change;
    else this.#firstDials += change;
  }

  #admit(): void {
    for (;;) {
      const hasCapacity = this.#firstDials + this.#retryDials < maxDials;
      const mayRetry = this.#retryDials < maxRetryDials;
      const eligible = this.#waiting.filter(({ isRetry }) => hasCapacity && (mayRetry || !isRetry));
      const next = eligible.find(({ isAwaited }) => isAwaited !== this.#wasAwaited) ?? eligible[0];
      if (next === undefined) return;
      this.#wasAwaited = next.isAwaited;
      this.#waiting = this.#waiting.filter((each) => each !== next);
      next.begin();
    }
  }
}
