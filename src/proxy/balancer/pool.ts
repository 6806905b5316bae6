// Picks among equivalent replicas by load, locality and slow start.

import { type Random, randomBelow, seededRandom } from "../../lib/index.ts";
import { type BalanceSpec, defaultBalance } from "../../model/spec/network/balance-spec.ts";
import { groupByLocality } from "../discovery/index.ts";
import type { Balancing } from "../route-table.ts";
import type { EndpointHealth } from "./endpoint-health.ts";

/** The properties of an endpoint that load balancing uses. */
export type Replica = {
  readonly taskId: string;
  readonly isLocal: boolean;
  /** Requests and connections in flight from this proxy. */
  readonly load: number;
  readonly health: EndpointHealth;
};

/** Replicas at the same distance, and their round-robin position. */
type Tier<E> = { readonly replicas: readonly E[]; cursor: number };

/** The fraction of its share that a new replica starts with. */
const slowStartMinWeight = 0.1;

/**
 * Implements power of two choices: compares the next replica in round-robin order with a random
 * one. The former wins ties, so an idle pool is plain round robin.
 */
export class ReplicaPool<E extends Replica> {
  readonly #random: Random;
  readonly #start: number;
  #replicas: readonly E[] = [];
  #members: ReadonlySet<Replica> | undefined;
  #spec: BalanceSpec = {};
  #tiers: readonly Tier<E>[] = [];

  constructor(start: number) {
    this.#start = start;
    this.#random = seededRandom(start);
  }

  get replicas(): readonly E[] {
    return this.#replicas;
  }

  get slowStartMs(): number {
    return this.#spec.slowStartMs ?? defaultBalance.slowStartMs;
  }

  replace(replicas: readonly E[], spec: Balancing): void {
    this.#tiers = groupByLocality(replicas, spec.tiers, ({ taskId }) => taskId).map((group, i) => ({
      replicas: group,
      cursor: this.#tiers[i]?.cursor ?? this.#start,
    }));
    this.#replicas = replicas;
    this.#members = undefined;
    this.#spec = spec;
  }

  has(replica: Replica): replica is E {
    this.#members ??= new Set(this.#replicas);
    return this.#members.has(replica);
  }

  /** Picks a replica that is neither ejected nor in `tried`, from the nearest tier that has one. */
  pick(nowMs: number, tried?: ReadonlySet<E>): E | undefined {
    for (const tier of this.#tiers) {
      const chosen = this.#pickFrom(tier, nowMs, tried);
      if (chosen !== undefined) return chosen;
    }
    return undefined;
  }

  /** Picks the untried replica whose ejection ends first. */
  pickEjected(tried?: ReadonlySet<E>): E | undefined {
    let best: E | undefined;
    for (const { replicas, cursor } of this.#tiers) {
      for (let i = 0; i < replicas.length; i += 1) {
        const each = replicas[(cursor + i) % replicas.length];
        if (each === undefined || tried?.has(each)) continue;
        if (best === undefined || each.health.skipUntilMs < best.health.skipUntilMs) best = each;
      }
    }
    return best;
  }

  #pickFrom(tier: Tier<E>, nowMs: number, tried: ReadonlySet<E> | undefined): E | undefined {
    const { replicas } = tier;
    const count = replicas.length;
    for (let i = 0; i < count; i += 1) {
      const index = (tier.cursor + i) % count;
      const candidate = this.#usable(replicas[index], nowMs, tried);
      if (candidate === undefined) continue;
      // Advance past the candidate, so that the successor of a skipped replica is not favoured.
      tier.cursor = (index + 1) % count;
      const other = (index + 1 + randomBelow(this.#random, count - 1)) % count;
      const chosen = this.#pickBetter(
        candidate,
        this.#usable(replicas[other], nowMs, tried) ?? candidate,
        nowMs,
      );
      chosen.health.recordPick(nowMs);
      return chosen;
    }
    return undefined;
  }

  #usable(replica: E | undefined, nowMs: number, tried: ReadonlySet<E> | undefined): E | undefined {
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
