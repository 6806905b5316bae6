// Pins a keep-alive client connection to one replica of each service.

import type { Pool, Replica } from "./pool.ts";

/** Maximum number of services for which one connection keeps a pin. */
const staysMax = 16;
const reviewMs = 1_000;
/** A connection is busy if its requests are less than this apart on average. */
const busyGapMs = 200;

type Stay = {
  replica: Replica;
  /** Replicas added after this time had no fair chance to get the connection. */
  readonly beganMs: number;
  chosenMs: number;
  reviewedMs: number;
  requests: number;
};

/**
 * The pins of one connection. It leaves a healthy replica only to give new replicas their share:
 * during their slow start and once after it, the connection is rebalanced every second if it or its
 * replica is busy.
 */
export class Stays {
  #all: readonly Stay[] = [];

  /** Returns the pinned replica, or undefined if the connection must be balanced. */
  find<E extends Replica>(pool: Pool<E>, nowMs: number): E | undefined {
    for (const stay of this.#all) {
      const { replica } = stay;
      if (!pool.has(replica)) continue;
      if (replica.health.isDown(nowMs) || replica.health.isAside(nowMs)) return undefined;
      stay.requests += 1;
      return nowMs - stay.reviewedMs >= reviewMs && review(stay, pool, nowMs) ? undefined : replica;
    }
    return undefined;
  }

  keep<E extends Replica>(pool: Pool<E>, replica: E, nowMs: number): void {
    const stay = this.#all.find((each) => pool.has(each.replica));
    if (stay !== undefined) {
      stay.replica = replica;
      return;
    }
    // A replica past its slow start was favoured over those that had just been added.
    const beganMs = Math.min(nowMs, replica.health.sinceMs + pool.slowStartMs);
    const added = { replica, beganMs, chosenMs: nowMs, reviewedMs: nowMs, requests: 0 };
    this.#all = this.#all.length === 0 ? [added] : this.#all.slice(1 - staysMax).concat(added);
  }
}

/** Starts a new review period, and returns whether to rebalance the connection. */
function review<E extends Replica>(stay: Stay, pool: Pool<E>, nowMs: number): boolean {
  const isBusy = stay.replica.load > 0 || stay.requests * busyGapMs > nowMs - stay.reviewedMs;
  stay.reviewedMs = nowMs;
  stay.requests = 0;
  const fairUntilMs = Math.max(stay.beganMs, stay.chosenMs - pool.slowStartMs);
  if (!(isBusy && pool.replicas.some(({ health }) => health.sinceMs > fairUntilMs))) return false;
  stay.chosenMs = nowMs;
  return true;
}
