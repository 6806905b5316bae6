// Push-pull anti-entropy for gossip claims and records.

import {
  type Clock,
  deadline,
  type Logger,
  messageOf,
  type NodeId,
  type Random,
  randomBelow,
} from "../lib/index.ts";
import type { PeerNetwork } from "../transport/index.ts";
import { decodeSync, encodeGossip, type GossipSync } from "./message.ts";
import type { GossipTiming } from "./presets.ts";
import type { RecordId } from "./record-table.ts";

const syncProtocol = "/skein/sync/1";
const syncTimeoutMs = 5_000;

export type AntiEntropyOptions = {
  readonly network: PeerNetwork;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly timing: GossipTiming;
  /** Returns all claims, and the records that a peer with this digest lacks. */
  readonly offer: (digest: readonly RecordId[]) => GossipSync;
  readonly merge: (remote: GossipSync, from: NodeId) => void;
  readonly signal: AbortSignal;
};

/**
 * Repairs lost gossip messages. Two members compare digests when they connect and periodically
 * afterwards, and both keep the newer version of each record and claim.
 */
export class AntiEntropy {
  readonly #options: AntiEntropyOptions;
  #connected: ReadonlySet<NodeId> = new Set();
  /** Syncs in flight, and whether another was requested meanwhile. */
  readonly #inFlight = new Map<NodeId, { shouldRepeat: boolean }>();

  constructor(options: AntiEntropyOptions) {
    this.#options = options;
    options.network.handle(syncProtocol, async (from, body) => {
      const remote = decodeSync(body);
      options.merge(remote, from);
      return encodeGossip(options.offer(remote.digest));
    });
  }

  /** Syncs with every newly connected peer. */
  syncNewPeers(connected: ReadonlySet<NodeId>): void {
    for (const node of connected) if (!this.#connected.has(node)) this.syncWith(node);
    this.#connected = connected;
  }

  /** Starts a sync. Calls during a sync with the same member are coalesced into one follow-up. */
  syncWith(node: NodeId): void {
    const { signal, logger } = this.#options;
    const inFlight = this.#inFlight.get(node);
    if (inFlight !== undefined) {
      inFlight.shouldRepeat = true;
      return;
    }
    const exchange = { shouldRepeat: false };
    this.#inFlight.set(node, exchange);
    this.#exchange(node)
      .catch((error: unknown) => {
        if (signal.aborted) return;
        logger.debug({ node, error: messageOf(error) }, "anti-entropy sync failed");
      })
      .finally(() => {
        this.#inFlight.delete(node);
        if (exchange.shouldRepeat && !signal.aborted) this.syncWith(node);
      })
      .catch(() => undefined);
  }

  /** Periodically syncs with a random member until the signal aborts. Never rejects. */
  async run(): Promise<void> {
    const { clock, random, timing, network, signal } = this.#options;
    while (!signal.aborted) {
      const jitter = 0.75 + random.next() / 2;
      await clock.sleep(timing.syncIntervalMs * jitter, { signal }).catch(() => undefined);
      const peers = [...network.connected.get()].sort();
      const peer = peers[randomBelow(random, Math.max(1, peers.length))];
      if (peer !== undefined && !signal.aborted) this.syncWith(peer);
    }
  }

  async #exchange(node: NodeId): Promise<void> {
    const { network, clock, signal, offer, merge } = this.#options;
    using bounded = deadline(clock, { timeoutMs: syncTimeoutMs, signal });
    const send = async (sync: GossipSync) =>
      decodeSync(
        await network.request(node, syncProtocol, encodeGossip(sync), { signal: bounded.signal }),
      );
    const remote = await send({ ...offer([]), records: [] });
    merge(remote, node);
    const missing = offer(remote.digest);
    if (missing.records.length > 0) await send(missing);
  }
}
