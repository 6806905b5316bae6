import type { Pool, Replica } from "./pool.ts";

/** Services that one connection may ask in turn without losing its replica of any. */
const staysMax = 16;
const reviewMs = 1_000;
/** Less time between its requests makes a connection a busy one. */
const busyGapMs = 200;

type Stay = {
  replica: Replica;
  /** Replicas that arrive after this had no fair chance at the connection. */
  readonly beganMs: number;
  chosenMs: number;
  reviewedMs: number;
  requests: number;
};

/**
 * The replicas with which one kept connection stays. It leaves one that works only for the sake of
 * newcomers: while these warm up and once after, a connection that is busy, or whose replica is,
 * is balanced anew each second.
 */
export class Stays {
  #all: readonly Stay[] = [];

  /** Undefined when the connection has to be balanced. */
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
    // One that is warm by now was favoured over those that have only just come.
    const beganMs = Math.min(nowMs, replica.health.sinceMs + pool.slowStartMs);
    const added = { replica, beganMs, chosenMs: nowMs, reviewedMs: nowMs, requests: 0 };
    this.#all = this.#all.length === 0 ? [added] : this.#all.slice(1 - staysMax).concat(added);
  }
}

/** Whether it is to be balanced anew. */
function review<E extends Replica>(stay: Stay, pool: Pool<E>, nowMs: number): boolean {
  const isBusy = stay.replica.load > 0 || stay.requests * busyGapMs > nowMs - stay.reviewedMs;
  stay.reviewedMs = nowMs;
  stay.requests = 0;
  const fairUntilMs = Math.max(stay.beganMs, stay.chosenMs - pool.slowStartMs);
  if (!(isBusy && pool.replicas.some(({ health }) => health.sinceMs > fairUntilMs))) return false;
  stay.chosenMs = nowMs;
  return true;
}
