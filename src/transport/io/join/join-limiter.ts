import { CodedError } from "../../../lib/index.ts";

/** Maximum concurrent joins per member. Each costs signatures and a Raft entry. */
const maxParallelJoins = 8;
const maxJoinRequestsPerSecond = 50;

/**
 * Limits the concurrency and rate of joins, so that unauthenticated peers cannot overload a node.
 */
export class JoinLimiter {
  readonly #now: () => number;
  #inFlight = 0;
  #second = 0;
  #inThisSecond = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  /** @throws CodedError `busy` */
  acquire(): Disposable {
    const second = Math.floor(this.#now() / 1_000);
    if (second !== this.#second) this.#inThisSecond = 0;
    this.#second = second;
    if (this.#inFlight >= maxParallelJoins || this.#inThisSecond >= maxJoinRequestsPerSecond) {
      throw new CodedError(
        "busy",
        "Too many nodes are joining at once. Try again in a few seconds.",
      );
    }
    this.#inThisSecond += 1;
    this.#inFlight += 1;
    return {
      [Symbol.dispose]: () => {
        this.#inFlight -= 1;
      },
    };
  }
}
