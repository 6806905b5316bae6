// Limits concurrent dials to one endpoint, and gives freed connections to waiting requests.

import { crowdedDialMs, dialsAtFirst, dialsPerUse } from "../limits.ts";

/** A request that found no idle connection. */
export type Unconnected = {
  /** Whether it can share another request's connection, as in HTTP/2. */
  readonly canShare: boolean;
  /** Sends the request on an idle connection. Returns false if there is none. */
  readonly takeFree: () => boolean;
  /** Never rejects. */
  readonly connect: () => Promise<void>;
  readonly goElsewhere: () => void;
};

type QueueOptions = {
  /** The endpoint's in-flight requests. */
  readonly uses: () => number;
  readonly nowMs: () => number;
  /** Called with each change in the number of waiting requests. */
  readonly onWaiting: (change: number) => void;
};

/**
 * A waiting request takes a dial slot or a freed connection, whichever comes first. A handshake
 * costs as much as dozens of requests, so dialling for each would make an overload worse.
 */
export class DialQueue {
  readonly #options: QueueOptions;
  readonly #waiting = new Set<Unconnected>();
  #dials = 0;
  #quickestMs = Number.POSITIVE_INFINITY;
  #isCrowded = false;
  #isReviewDue = false;

  constructor(options: QueueOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#waiting.size;
  }

  enter(request: Unconnected): void {
    if (this.size === 0 && this.#hasRoom(request)) {
      void this.#dial(request);
      return;
    }
    this.#waiting.add(request);
    this.#options.onWaiting(1);
  }

  leave(request: Unconnected): void {
    if (this.#waiting.delete(request)) this.#options.onWaiting(-1);
  }

  /**
   * Serves the queue on the next turn, since a connection is freed while its response is being
   * read.
   */
  review(): void {
    if (this.size === 0 || this.#isReviewDue) return;
    this.#isReviewDue = true;
    setImmediate(() => {
      this.#isReviewDue = false;
      this.#serve();
    });
  }

  /** Sends all waiting requests elsewhere, because the endpoint failed or was removed. */
  dismiss(): void {
    for (const request of this.#waiting) {
      this.leave(request);
      request.goElsewhere();
    }
  }

  #serve(): void {
    for (const request of this.#waiting) {
      if (!request.takeFree()) {
        if (!this.#hasRoom(request)) return;
        void this.#dial(request);
      }
      this.leave(request);
    }
  }

  #hasRoom({ canShare }: Unconnected): boolean {
    if (canShare) return this.#dials === 0;
    return this.#dials < dialsAtFirst + (this.#isCrowded ? 0 : dialsPerUse * this.#options.uses());
  }

  async #dial(request: Unconnected): Promise<void> {
    const { nowMs } = this.#options;
    const fromMs = nowMs();
    this.#dials += 1;
    await request.connect();
    this.#dials -= 1;
    const tookMs = nowMs() - fromMs;
    this.#quickestMs = Math.min(this.#quickestMs, tookMs);
    this.#isCrowded = tookMs > Math.max(crowdedDialMs, 2 * this.#quickestMs);
    this.review();
  }
}
