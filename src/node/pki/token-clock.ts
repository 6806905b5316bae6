// The clock for token expiry, which tolerates a local clock that is behind.

import { type Clock, isFarAhead } from "../../lib/index.ts";
import type { ClusterStore } from "../../model/state/index.ts";

/** The measurement error of another node's clock, caused by network latency. */
const measurementErrorMs = 2_000;
const unknown = Number.NEGATIVE_INFINITY;

type TokenClockOptions = {
  readonly store: Pick<ClusterStore, "state" | "proposedAtMs">;
  readonly clock: Clock;
};

/**
 * A node whose clock is behind would accept expired tokens. This returns the latest of the local
 * clock, the other nodes' clocks, and the log's timestamps since the token was created. Earlier
 * entries are ignored: one from a clock that was ahead would skew new tokens forever, and
 * differently after each restart.
 */
export class TokenClock implements Disposable {
  readonly #clock: Clock;
  readonly #unsubscribe: () => void;
  /** Observed times keep advancing: each is stored as an offset from the monotonic clock. */
  #othersLeadMs = unknown;
  #logLeadsMs: ReadonlyMap<string, number> = new Map();

  constructor({ store, clock }: TokenClockOptions) {
    this.#clock = clock;
    const update = () => {
      const leads = [...store.state.get().tokens.values()].map(({ id, createdAtMs }) => {
        const leadMs = Math.max(createdAtMs, store.proposedAtMs ?? 0) - clock.monotonic();
        return [id, Math.max(leadMs, this.#logLeadsMs.get(id) ?? unknown)] as const;
      });
      this.#logLeadsMs = new Map(leads);
    };
    update();
    this.#unsubscribe = store.state.subscribe(update);
  }

  /** Records how far the local clock is ahead of the other nodes', or undefined if unknown. */
  setSkew(aheadMs: number | undefined): void {
    const ownLeadMs = this.#clock.now() - this.#clock.monotonic();
    this.#othersLeadMs = aheadMs === undefined ? unknown : ownLeadMs - aheadMs - measurementErrorMs;
  }

  /** Returns the wall-clock time for this token, or for a new one. */
  now(tokenId = ""): number {
    // The monotonic clock has fractions, and the wall clock does not.
    const timeOf = (leadMs: number) => Math.floor(this.#clock.monotonic() + leadMs);
    const clocksMs = Math.max(this.#clock.now(), timeOf(this.#othersLeadMs));
    const logMs = timeOf(this.#logLeadsMs.get(tokenId) ?? unknown);
    // One entry from a clock that was ahead must not expire every token permanently.
    const isOutvoted = this.#othersLeadMs !== unknown && isFarAhead(logMs, clocksMs);
    return isOutvoted ? clocksMs : Math.max(clocksMs, logMs);
  }

  [Symbol.dispose](): void {
    this.#unsubscribe();
  }
}
