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
const redialBackoff = { initialMs: 200, maxMs: 10_000 };
/** A connection that ends sooner counts as a failed dial, so that a flapping one backs off too. */
const stableMs = 20_000;
/**
 * A node that has just joined dials the others once its daemon has started. Dials to it would be
 * refused until then, and cross with its own. Only those that it cannot reach must dial it.
 */
const newMemberDelayMs = 4_000;
/** Interval between reconciliations while nothing changes. */
const resyncMs = 4_000;

export type PeerConnectorOptions = {
  /** Returns the other members. */
  readonly others: () => readonly NodeId[];
  readonly isConnected: (node: NodeId) => boolean;
  readonly dial: (node: NodeId) => Promise<unknown>;
  /** Whether members that appear from now on have just joined. */
  readonly hasReplayedLog: () => boolean;
  /** Called on every reconciliation, for other periodic work. */
  readonly onReconcile: () => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly signal: AbortSignal;
};

type Backoff = { failures: number; nextDialMs: number };
type Peer = Backoff & { isDialling: boolean; connectedAtMs: number | undefined };

/**
 * Redials disconnected members with backoff for as long as they are members. This is also how a
 * partition heals.
 */
export class PeerConnector {
  readonly done: Promise<void>;
  readonly #options: PeerConnectorOptions;
  readonly #peers = new Map<NodeId, Peer>();
  /**
   * Counts the failures of all dials. A large cluster always has a member that is not in backoff
   * yet, so a node that reaches none of them would otherwise dial without pause.
   */
  readonly #anyPeer: Backoff = { failures: 0, nextDialMs: 0 };
  readonly #wakeup = new Wakeup();
  #isOutboundOnly = false;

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
    for (const backoff of [this.#anyPeer, ...this.#peers.values()]) resetBackoff(backoff);
    this.wake();
  }

  /** No member can dial an outbound-only node when it needs to, so that node connects to all. */
  setOutboundOnly(isOutboundOnly: boolean): void {
    this.#isOutboundOnly = isOutboundOnly;
    this.wake();
  }

  async #run(): Promise<void> {
    const { clock, signal, onReconcile } = this.#options;
    while (!signal.aborted) {
      this.#wakeup.reset();
      onReconcile();
      this.#updatePeers();
      for (const [node, peer] of this.#choose()) this.#dial(node, peer);
      const atMostMs = this.#pauseMs();
      const slackMs = atMostMs === resyncMs ? resyncMs / 4 : 0;
      await this.#wakeup.wait(clock, { atMostMs, slackMs, signal });
    }
  }

  #updatePeers(): void {
    const { others, isConnected, clock } = this.#options;
    const members = new Set(others());
    const nowMs = clock.monotonic();
    for (const node of this.#peers.keys()) if (!members.has(node)) this.#peers.delete(node);
    for (const node of members) {
      const peer = this.#peers.getOrInsertComputed(node, () => this.#createPeer());
      if (isConnected(node)) {
        peer.connectedAtMs ??= nowMs;
      } else if (peer.connectedAtMs !== undefined) {
        if (nowMs - peer.connectedAtMs >= stableMs) resetBackoff(peer);
        else this.#backOff(peer);
        peer.connectedAtMs = undefined;
      }
    }
  }

  #createPeer(): Peer {
    const { hasReplayedLog, clock, random } = this.#options;
    const idle = { isDialling: false, connectedAtMs: undefined };
    if (!hasReplayedLog()) return { ...idle, failures: 0, nextDialMs: 0 };
    const delayMs = newMemberDelayMs * (1 + random.next() / 2);
    // Continue as if dials had failed during the delay.
    const failures = Math.floor(Math.log2(newMemberDelayMs / redialBackoff.initialMs));
    return { ...idle, failures, nextDialMs: clock.monotonic() + delayMs };
  }

  /**
   * Selects all missing peers in a small cluster, or random ones up to `maxLinks` in a large one.
   */
  #choose(): readonly (readonly [NodeId, Peer])[] {
    const { clock, random } = this.#options;
    const nowMs = clock.monotonic();
    const hasLink = (peer: Peer) => peer.isDialling || peer.connectedAtMs !== undefined;
    const missing = [...this.#peers].filter(
      ([, peer]) => !hasLink(peer) && peer.nextDialMs <= nowMs,
    );
    if (this.#peers.size < fullMeshNodes || this.#isOutboundOnly) return missing;
    const needed = maxLinks - [...this.#peers.values()].filter(hasLink).length;
    if (needed <= 0 || missing.length === 0 || nowMs < this.#anyPeer.nextDialMs) return [];
    const start = randomBelow(random, missing.length);
    return [...missing.slice(start), ...missing.slice(0, start)].slice(0, needed);
  }

  #dial(node: NodeId, peer: Peer): void {
    const { dial, clock, logger, signal } = this.#options;
    peer.isDialling = true;
    dial(node)
      .then(
        () => {
          resetBackoff(this.#anyPeer);
          // A connection that is already gone at the next reconciliation counts as unstable.
          peer.connectedAtMs ??= clock.monotonic();
        },
        (error: unknown) => {
          if (signal.aborted) return;
          this.#backOff(peer);
          // Dials that fail together count once.
          if (clock.monotonic() >= this.#anyPeer.nextDialMs) this.#backOff(this.#anyPeer);
          logger.debug({ peer: node, error: messageOf(error) }, "dial failed");
        },
      )
      .finally(() => {
        peer.isDialling = false;
        this.wake();
      });
  }

  #backOff(backoff: Backoff): void {
    const { clock, random } = this.#options;
    const delayMs = backoffMs(backoff.failures, redialBackoff) * (0.5 + random.next());
    backoff.failures += 1;
    backoff.nextDialMs = clock.monotonic() + delayMs;
  }

  #pauseMs(): number {
    const nowMs = this.#options.clock.monotonic();
    let pauseMs = resyncMs;
    for (const { nextDialMs } of [this.#anyPeer, ...this.#peers.values()]) {
      if (nextDialMs > nowMs) pauseMs = Math.min(pauseMs, nextDialMs - nowMs);
    }
    return pauseMs;
  }
}

function resetBackoff(backoff: Backoff): void {
  backoff.failures = 0;
  backoff.nextDialMs = 0;
}
