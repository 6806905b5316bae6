// Picks among equivalent replicas by load, locality and slow start.

import { type Random, randomBelow, seededRandom } from "../../lib/index.ts";
import { type BalanceSpec, defaultBalance } from "../../model/spec/network/balance-spec.ts";
import type { EndpointHealth } from "./endpoint-health.ts";

/** The properties of an endpoint that load balancing uses. */
export type Replica = {
  readonly taskId: string;
  readonly isLocal: boolean;
  /** Requests and connections in flight from this proxy. */
  readonly load: number;
  readonly health: EndpointHealth;
};

/** The fraction of its share that a new replica starts with. */
const slowStartMinWeight = 0.1;

/**
 * Implements power of two choices: compares the next replica in round-robin order with a random
 * one. The former wins ties, so an idle pool is plain round robin.
 */
export class ReplicaPool<E extends Replica> {
  readonly #random: Random;
  #replicas: readonly E[] = [];
  #members: ReadonlySet<Replica> | undefined;
  #spec: BalanceSpec = {};
  #cursor: number;

  constructor(start: number) {
    this.#cursor = start;
    this.#random = seededRandom(start);
  }

  get replicas(): readonly E[] {
    return this.#replicas;
  }

  get slowStartMs(): number {
    return this.#spec.slowStartMs ?? defaultBalance.slowStartMs;
  }

  replace(replicas: readonly E[], spec: BalanceSpec): void {
    this.#replicas = replicas;
    this.#members = undefined;
    this.#spec = spec;
  }

  has(replica: Replica): replica is E {
    this.#members ??= new Set(this.#replicas);
    return this.#members.has(replica);
  }

  /** Picks a replica that is neither ejected nor in `tried`. */
  pick(nowMs: number, tried?: ReadonlySet<E>): E | undefined {
    const count = this.#replicas.length;
    for (let i = 0; i < count; i += 1) {
      const index = (this.#cursor + i) % count;
      const candidate = this.#usable(index, nowMs, tried);
      if (candidate === undefined) continue;
      // Advance past the candidate, so that the successor of a skipped replica is not favoured.
      this.#cursor = (index + 1) % count;
      const other = (index + 1 + randomBelow(this.#random, count - 1)) % count;
      const chosen = this.#pickBetter(
        candidate,
        this.#usable(other, nowMs, tried) ?? candidate,
        nowMs,
      );
      chosen.health.recordPick(nowMs);
      return chosen;
    }
    return undefined;
  }

  /** Picks the untried replica whose ejection ends first. */
  pickEjected(tried?: ReadonlySet<E>): E | undefined {
    const count = this.#replicas.length;
    let best: E | undefined;
    for (let i = 0; i < count; i += 1) {
      const each = this.#replicas[(this.#cursor + i) % count];
      if (each === undefined || tried?.has(each)) continue;
      if (best === undefined || each.health.skipUntilMs < best.health.skipUntilMs) best = each;
    }
    return best;
  }

  #usable(index: number, nowMs: number, tried: ReadonlySet<E> | undefined): E | undefined {
    const replica = this.#replicas[index];
    return replica?.health.isEjected(nowMs) === false && !tried?.has(replica) ? replica : undefined;
  }

  #pickBetter(candidate: E, alternative: E, nowMs: number): E {
    const { slowStartMs, strategy } = this.#spec;
    // Slow start affects idle replicas only if configured: users expect new ones to get traffic.
    if (slowStartMs !== undefined) {
      const ratio =
        this.#slowStartWeight(candidate, nowMs) / this.#slowStartWeight(alternative, nowMs);
      if (this.#random.next() >= Math.min(ratio, 1 / ratio))
        return ratio < 1 ? alternative : candidate;
    }
    if (candidate.load === 0 || strategy === "round-robin") return candidate;
    return this.#cost(alternative, nowMs) < this.#cost(candidate, nowMs) ? alternative : candidate;
  }

  #cost(replica: E, nowMs: number): number {
    const remotePenalty = replica.isLocal
      ? 0
      : (this.#spec.preferLocal ?? defaultBalance.preferLocal);
    return (replica.load * (1 + remotePenalty)) / this.#slowStartWeight(replica, nowMs);
  }

  #slowStartWeight({ health }: E, nowMs: number): number {
    const ageMs = nowMs - health.sinceMs;
    return ageMs >= this.slowStartMs ? 1 : Math.max(slowStartMinWeight, ageMs / this.slowStartMs);
  }
}
