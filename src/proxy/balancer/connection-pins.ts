// Pins a keep-alive client connection to one replica of each service.

import type { Replica, ReplicaPool } from "./pool.ts";

/** Maximum number of services for which one connection keeps a pin. */
const pinsMax = 16;
const reviewMs = 1_000;
/** A connection is busy if its requests are less than this apart on average. */
const busyGapMs = 200;

type Pin = {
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
export class ConnectionPins {
  #pins: readonly Pin[] = [];

  /** Returns the pinned replica, or undefined if the connection must be balanced. */
  find<E extends Replica>(pool: ReplicaPool<E>, nowMs: number): E | undefined {
    for (const pin of this.#pins) {
      const { replica } = pin;
      if (!pool.has(replica)) continue;
      if (replica.health.isDown(nowMs) || replica.health.isOutlier(nowMs)) return undefined;
      pin.requests += 1;
      return nowMs - pin.reviewedMs >= reviewMs && review(pin, pool, nowMs) ? undefined : replica;
    }
    return undefined;
  }

  pin<E extends Replica>(pool: ReplicaPool<E>, replica: E, nowMs: number): void {
    const pin = this.#pins.find((each) => pool.has(each.replica));
    if (pin !== undefined) {
      pin.replica = replica;
      return;
    }
    // A replica past its slow start was favoured over those that had just been added.
    const beganMs = Math.min(nowMs, replica.health.sinceMs + pool.slowStartMs);
    const added = { replica, beganMs, chosenMs: nowMs, reviewedMs: nowMs, requests: 0 };
    this.#pins = this.#pins.length === 0 ? [added] : this.#pins.slice(1 - pinsMax).concat(added);
  }
}

/** Starts a new review period, and returns whether to rebalance the connection. */
function review<E extends Replica>(pin: Pin, pool: ReplicaPool<E>, nowMs: number): boolean {
  const isBusy = pin.replica.load > 0 || pin.requests * busyGapMs > nowMs - pin.reviewedMs;
  pin.reviewedMs = nowMs;
  pin.requests = 0;
  const fairUntilMs = Math.max(pin.beganMs, pin.chosenMs - pool.slowStartMs);
  if (!(isBusy && pool.replicas.some(({ health }) => health.sinceMs > fairUntilMs))) return false;
  pin.chosenMs = nowMs;
  return true;
}
