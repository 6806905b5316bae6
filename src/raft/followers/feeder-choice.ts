import { backoffMs, type NodeId, type Random, randomBelow } from "../../lib/index.ts";

/** The nodes that a log follower may choose as its replication source. */
export type FeederCandidates = {
  readonly voters: readonly NodeId[];
  readonly leader: NodeId | undefined;
  readonly others: readonly NodeId[];
};

const firstPauseMs = 200;
/** Maximum backoff for a source that keeps failing. */
export const maxPauseMs = 5_000;
/** Limits the backoff table. A forgotten node is simply retried sooner. */
const maxRemembered = 4_096;

/**
 * Selects the next replication source. Voters come first because they receive entries first, with
 * the leader last among them because it has the most to send. Other nodes follow. A source that
 * fails is retried with exponential backoff.
 */
export class FeederChoice {
  readonly #random: Random;
  readonly #avoided = new Map<NodeId, { readonly untilMs: number; readonly failures: number }>();
  #suggested: readonly NodeId[] = [];

  constructor(random: Random) {
    this.#random = random;
  }

  /** Returns the source to try, or the time until a backoff ends. */
  next(
    { voters, leader, others }: FeederCandidates,
    nowMs: number,
  ): { readonly feeder: NodeId } | { readonly waitMs: number } {
    const rest = voters.filter((node) => node !== leader);
    const leading = leader === undefined ? [] : [leader];
    for (const tier of [this.#suggested, rest, leading, others]) {
      const free = tier.filter((node) => this.isFree(node, nowMs));
      const feeder = free[randomBelow(this.#random, free.length)];
      if (feeder === undefined) continue;
      this.#suggested = this.#suggested.filter((node) => node !== feeder);
      return { feeder };
    }
    const waits = [...voters, ...others]
      .map((node) => (this.#avoided.get(node)?.untilMs ?? nowMs) - nowMs)
      .filter((waitMs) => waitMs > 0);
    return { waitMs: waits.length === 0 ? firstPauseMs : Math.min(...waits) };
  }

  /** Whether the node is not in backoff. */
  isFree(node: NodeId, nowMs: number): boolean {
    return (this.#avoided.get(node)?.untilMs ?? nowMs) <= nowMs;
  }

  /** Prefers the nodes that a full source redirected to. */
  suggest(nodes: readonly NodeId[]): void {
    this.#suggested = nodes;
  }

  /** Resets the source's backoff. */
  worked(feeder: NodeId): void {
    this.#avoided.delete(feeder);
  }

  /** Starts a backoff that grows with each failure, up to `limitMs`. */
  failed(feeder: NodeId, nowMs: number, atMostMs: number = maxPauseMs): void {
    const failures = (this.#avoided.get(feeder)?.failures ?? 0) + 1;
    const pauseMs = backoffMs(failures - 1, { initialMs: firstPauseMs, maxMs: atMostMs });
    // Jitter prevents a thundering herd when many followers lose the same source.
    const untilMs = nowMs + pauseMs * (0.5 + this.#random.next());
    if (this.#avoided.size >= maxRemembered) this.#avoided.clear();
    this.#avoided.set(feeder, { untilMs, failures });
  }
}
