// Limits concurrent dials to one endpoint, and gives freed connections to waiting requests.

import { congestedDialMs, dialsPerUse, initialDials } from "../limits.ts";

/** A request that found no idle connection. */
export type QueuedRequest = {
  /** Whether it can share another request's connection, as in HTTP/2. */
  readonly canShare: boolean;
  /** Sends the request on an idle connection. Returns false if there is none. */
  readonly tryIdle: () => boolean;
  /** Never rejects. */
  readonly connect: () => Promise<void>;
  readonly failOver: () => void;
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
export class EndpointDialQueue {
  readonly #options: QueueOptions;
  readonly #waiting = new Set<QueuedRequest>();
  #dials = 0;
  #fastestMs = Number.POSITIVE_INFINITY;
  #isCongested = false;
  #isScheduled = false;

  constructor(options: QueueOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#waiting.size;
  }

  add(request: QueuedRequest): void {
    if (this.size === 0 && this.#hasCapacity(request)) {
      void this.#dial(request);
      return;
    }
    this.#waiting.add(request);
    this.#options.onWaiting(1);
  }

  remove(request: QueuedRequest): void {
    if (this.#waiting.delete(request)) this.#options.onWaiting(-1);
  }

  /**
   * Serves the queue on the next turn, since a connection is freed while its response is being
   * read.
   */
  schedule(): void {
    if (this.size === 0 || this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#serve();
    });
  }

  /** Sends all waiting requests elsewhere, because the endpoint failed or was removed. */
  failOverAll(): void {
    for (const request of this.#waiting) {
      this.remove(request);
      request.failOver();
    }
  }

  #serve(): void {
    for (const request of this.#waiting) {
      if (!request.tryIdle()) {
        if (!this.#hasCapacity(request)) return;
        void this.#dial(request);
      }
      this.remove(request);
    }
  }

  #hasCapacity({ canShare }: QueuedRequest): boolean {
    if (canShare) return this.#dials === 0;
    return (
      this.#dials < initialDials + (this.#isCongested ? 0 : dialsPerUse * this.#options.uses())
    );
  }

  async #dial(request: QueuedRequest): Promise<void> {
    const { nowMs } = this.#options;
    const fromMs = nowMs();
    this.#dials += 1;
    await request.connect();
    this.#dials -= 1;
    const tookMs = nowMs() - fromMs;
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    this.#isCongested = tookMs > Math.max(congestedDialMs, 2 * this.#fastestMs);
    this.schedule();
  }
}
