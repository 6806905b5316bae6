import { backoffMs, type NodeId, type Random, randomBelow } from "../../lib/index.ts";

/** The nodes that a log follower may choose as its replication source. */
export type SourceCandidates = {
  readonly voters: readonly NodeId[];
  readonly leader: NodeId | undefined;
  readonly others: readonly NodeId[];
};

const initialBackoffMs = 200;
/** Maximum backoff for a source that keeps failing. */
export const maxSourceBackoffMs = 5_000;
/** Limits the backoff table. A forgotten node is simply retried sooner. */
const maxBackoffEntries = 4_096;

/**
 * Selects the next replication source. Voters come first because they receive entries first, with
 * the leader last among them because it has the most to send. Other nodes follow. A source that
 * fails is retried with exponential backoff.
 */
export class SourceSelector {
  readonly #random: Random;
  readonly #backoffs = new Map<NodeId, { readonly untilMs: number; readonly failures: number }>();
  #suggested: readonly NodeId[] = [];

  constructor(random: Random) {
    this.#random = random;
  }

  /** Returns the source to try, or the time until a backoff ends. */
  next(
    { voters, leader, others }: SourceCandidates,
    nowMs: number,
  ): { readonly source: NodeId } | { readonly waitMs: number } {
    const rest = voters.filter((node) => node !== leader);
    const leading = leader === undefined ? [] : [leader];
    for (const tier of [this.#suggested, rest, leading, others]) {
      const available = tier.filter((node) => this.isAvailable(node, nowMs));
      const source = available[randomBelow(this.#random, available.length)];
      if (source === undefined) continue;
      this.#suggested = this.#suggested.filter((node) => node !== source);
      return { source };
    }
    const waits = [...voters, ...others]
      .map((node) => (this.#backoffs.get(node)?.untilMs ?? nowMs) - nowMs)
      .filter((waitMs) => waitMs > 0);
    return { waitMs: waits.length === 0 ? initialBackoffMs : Math.min(...waits) };
  }

  /** Whether the node is not in backoff. */
  isAvailable(node: NodeId, nowMs: number): boolean {
    return (this.#backoffs.get(node)?.untilMs ?? nowMs) <= nowMs;
  }

  /** Prefers the nodes that a full source redirected to. */
  suggest(nodes: readonly NodeId[]): void {
    this.#suggested = nodes;
  }

  /** Resets the source's backoff. Unused suggestions are dropped, or they would precede the voters. */
  recordSuccess(source: NodeId): void {
    this.#backoffs.delete(source);
    this.#suggested = [];
  }

  /** Starts a backoff that grows with each failure, up to `limitMs`. */
  recordFailure(source: NodeId, nowMs: number, limitMs: number = maxSourceBackoffMs): void {
    const failures = (this.#backoffs.get(source)?.failures ?? 0) + 1;
    const pauseMs = backoffMs(failures - 1, { initialMs: initialBackoffMs, maxMs: limitMs });
    // Jitter prevents a thundering herd when many followers lose the same source.
    const untilMs = nowMs + pauseMs * (0.5 + this.#random.next());
    if (this.#backoffs.size >= maxBackoffEntries) this.#backoffs.clear();
    this.#backoffs.set(source, { untilMs, failures });
  }
}
