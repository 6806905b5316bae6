// Drops the connections to members that have stopped responding.

import { codeOf, isTimeout, type NodeId } from "../lib/index.ts";
import type { GossipOptions } from "./gossip.ts";
import type { Prober } from "./prober.ts";
import { slowdownHoldMs } from "./slowdown.ts";

/** How long most peers of a failed member wait for its ack before they drop the connection. */
const patientTimeoutMs = 20_000;

type Options = Pick<GossipOptions, "network" | "clock" | "timing"> & {
  readonly prober: Pick<Prober, "pingOnce">;
  /** Whether the member is marked failed, or this node is isolated. */
  readonly isLost: (member: NodeId) => boolean;
  /** Whether this node or the member is known to lack CPU time. */
  readonly isSlow: (member: NodeId) => boolean;
  /** Whether this node needs a working connection to learn of the member's return. */
  readonly isUrgent: (member: NodeId) => boolean;
  readonly signal: AbortSignal;
};

/**
 * A stale connection would delay a failed member's return. But the member may only lack CPU time,
 * and a new connection from every peer would keep it from catching up. So most peers are patient.
 */
export class StaleConnections {
  readonly #options: Options;
  /** Members with a check in progress. */
  readonly #checking = new Set<NodeId>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Pings first, because the failure claim may be mistaken or malicious. */
  dropIfUnresponsive(member: NodeId): void {
    if (this.#checking.has(member) || !this.#options.network.connected.get().has(member)) return;
    this.#checking.add(member);
    this.#check(member)
      // It rejects only when gossip stops.
      .catch(() => undefined)
      .finally(() => this.#checking.delete(member));
  }

  async #check(member: NodeId): Promise<void> {
    const { network, clock, timing, prober, isLost, isSlow, isUrgent, signal } = this.#options;
    let timeoutMs = patientTimeoutMs;
    if (isSlow(member)) {
      await clock.sleep(slowdownHoldMs, { signal });
      if (!isLost(member) || !network.connected.get().has(member)) return;
    } else if (isUrgent(member)) timeoutMs = timing.pingTimeoutMs;
    try {
      await prober.pingOnce(member, { timeoutMs, signal });
    } catch (error) {
      // Any other error means a response, or that the connection has ended. If the member has
      // returned and replaced it, a drop would hit the new one.
      const isStale = isTimeout(error) || codeOf(error) === "timed_out";
      if (isStale && isLost(member) && !signal.aborted) network.drop(member);
    }
  }
}
