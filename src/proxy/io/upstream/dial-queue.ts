import { crowdedDialMs, dialsAtFirst, dialsPerUse } from "../limits.ts";

/** A request that has found no free connection. */
export type Unconnected = {
  /** By HTTP/2: the connection that another one makes will do for it. */
  readonly canShare: boolean;
  /** Whether there is one by now, and it was sent there. */
  readonly takeFree: () => boolean;
  /** Never rejects. */
  readonly connect: () => Promise<void>;
  readonly goElsewhere: () => void;
};

type QueueOptions = {
  /** Of the endpoint, under way. */
  readonly uses: () => number;
  readonly nowMs: () => number;
  /** So many have begun to wait, or ceased to where it is negative. */
  readonly onWaiting: (change: number) => void;
};

/**
 * Requests for one endpoint connect a few at a time, and the others take what comes first: their
 * turn, or a connection that is free again. A handshake costs as much as dozens of requests, so with
 * one for each a proxy or replica that has fallen behind would fall behind ever more.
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

  /** Not at once: a connection comes free while its answer is still being read. */
  review(): void {
    if (this.size === 0 || this.#isReviewDue) return;
    this.#isReviewDue = true;
    setImmediate(() => {
      this.#isReviewDue = false;
      this.#serve();
    });
  }

  /** The endpoint has failed or is gone: nobody waits to find that out again. */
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
