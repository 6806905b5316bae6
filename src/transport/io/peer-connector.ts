// Maintains this node's connections: a full mesh in small clusters, a random graph in large ones.

import {
  backoffMs,
  type Clock,
  type Logger,
  messageOf,
  type NodeId,
  type Random,
  randomBelow,
  Wakeup,
} from "../../lib/index.ts";

/** Largest cluster with a full mesh. Beyond it, a bounded random graph carries gossip. */
const fullMeshNodes = 30;
const maxLinks = 8;
const redialMinMs = 200;
const redialMaxMs = 10_000;
/** Maximum interval between reconciliations. */
const resyncMs = 5_000;

export type PeerConnectorOptions = {
  /** Returns the other members. */
  readonly others: () => readonly NodeId[];
  readonly isConnected: (node: NodeId) => boolean;
  readonly dial: (node: NodeId) => Promise<unknown>;
  /** Called on every reconciliation, for other periodic work. */
  readonly onReconcile: () => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly signal: AbortSignal;
};

type Attempt = { failures: number; nextDialMs: number; isDialling: boolean };

/**
 * Redials disconnected members with backoff for as long as they are members. This is also how a
 * partition heals.
 */
export class PeerConnector {
  readonly done: Promise<void>;
  readonly #options: PeerConnectorOptions;
  readonly #attempts = new Map<NodeId, Attempt>();
  readonly #wakeup = new Wakeup();

  constructor(options: PeerConnectorOptions) {
    this.#options = options;
    this.done = this.#run();
  }

  /** Triggers an immediate reconciliation. */
  wake(): void {
    this.#wakeup.wake();
  }

  /** Resets all backoffs and dials immediately. */
  dialNow(): void {
    for (const attempt of this.#attempts.values()) {
      attempt.failures = 0;
      attempt.nextDialMs = 0;
    }
    this.wake();
  }

  async #run(): Promise<void> {
    const { clock, signal, onReconcile } = this.#options;
    while (!signal.aborted) {
      this.#wakeup.reset();
      onReconcile();
      this.#dialMissing();
      await this.#wakeup.wait(clock, { atMostMs: this.#pauseMs(), signal });
    }
  }

  #dialMissing(): void {
    const { others, isConnected, clock } = this.#options;
    const all = others();
    const members = new Set(all);
    for (const [node, { isDialling }] of this.#attempts) {
      if (!isDialling && (isConnected(node) || !members.has(node))) this.#attempts.delete(node);
    }
    const now = clock.monotonic();
    const missing = all.filter((node) => {
      const attempt = this.#attempts.get(node);
      return (
        !isConnected(node) && attempt?.isDialling !== true && (attempt?.nextDialMs ?? 0) <= now
      );
    });
    for (const node of this.#choose(all, missing)) this.#dial(node);
  }

  /**
   * Selects all missing peers in a small cluster, or random ones up to `maxLinks` in a large one.
   */
  #choose(all: readonly NodeId[], missing: readonly NodeId[]): readonly NodeId[] {
    if (all.length < fullMeshNodes) return missing;
    const dialling = [...this.#attempts.values()].filter(({ isDialling }) => isDialling).length;
    const linked = all.filter((node) => this.#options.isConnected(node)).length;
    const needed = Math.max(0, maxLinks - linked - dialling);
    const start = missing.length === 0 ? 0 : randomBelow(this.#options.random, missing.length);
    return [...missing.slice(start), ...missing.slice(0, start)].slice(0, needed);
  }

  #dial(node: NodeId): void {
    const { dial, clock, random, logger, signal } = this.#options;
    const attempt = this.#attempts.get(node) ?? { failures: 0, nextDialMs: 0, isDialling: false };
    this.#attempts.set(node, attempt);
    attempt.isDialling = true;
    dial(node)
      .then(
        () => {
          attempt.failures = 0;
        },
        (error: unknown) => {
          if (signal.aborted) return;
          const delayMs = backoffMs(attempt.failures, {
            initialMs: redialMinMs,
            maxMs: redialMaxMs,
          });
          attempt.failures += 1;
          attempt.nextDialMs = clock.monotonic() + delayMs * (0.5 + random.next());
          logger.debug({ peer: node, error: messageOf(error) }, "dial failed");
        },
      )
      .finally(() => {
        attempt.isDialling = false;
        this.wake();
      });
  }

  #pauseMs(): number {
    const now = this.#options.clock.monotonic();
    let pauseMs = resyncMs;
    for (const { isDialling, nextDialMs } of this.#attempts.values()) {
      if (!isDialling && nextDialMs > now) pauseMs = Math.min(pauseMs, nextDialMs - now);
    }
    return pauseMs;
  }
}
