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
/** After a start or a partition, full syncs with this many peers make up for the missed gossip. */
const catchUpSyncs = 3;

/** The members that a sync covers. Undefined for a full sync. */
type Scope = GossipSync["about"];

export type AntiEntropyOptions = {
  readonly network: PeerNetwork;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly timing: GossipTiming;
  /** This node's slowdown, which multiplies the interval and the timeout. */
  readonly slowdown: () => number;
  /** Whether a peer may have been on the other side of a partition. */
  readonly wasCutOff: (node: NodeId) => boolean;
  /** Returns the claims in scope, and the records in scope that a peer with this digest lacks. */
  readonly offer: (digest: readonly RecordId[], about: Scope) => GossipSync;
  readonly merge: (remote: GossipSync, from: NodeId) => void;
  readonly signal: AbortSignal;
};

/**
 * Repairs lost gossip messages. Two members compare digests, and both keep the newer version of
 * each record and claim. A full sync covers all members, so its cost grows with the cluster. It
 * runs periodically, and after a start or a partition. Other new connections sync only their ends.
 */
export class AntiEntropy {
  readonly #options: AntiEntropyOptions;
  #connected: ReadonlySet<NodeId> = new Set();
  /** Syncs in flight, and the follow-up that was requested meanwhile. */
  readonly #inFlight = new Map<NodeId, { followUp?: { readonly about: Scope } }>();
  /** The peers that wait for a full sync. The first one's is in flight. */
  readonly #catchUpPeers = new Set<NodeId>();
  #fullSyncs = 0;

  constructor(options: AntiEntropyOptions) {
    this.#options = options;
    options.network.handle(syncProtocol, async (from, body) => {
      const remote = decodeSync(body);
      options.merge(remote, from);
      return encodeGossip(options.offer(remote.digest, remote.about));
    });
  }

  /** Syncs with every newly connected peer. */
  syncNewPeers(connected: ReadonlySet<NodeId>): void {
    const newPeers = connected.difference(this.#connected);
    this.#connected = connected;
    for (const node of newPeers) {
      const isCatchingUp = this.#catchUpPeers.size > 0;
      const needsFullSync = this.#fullSyncs < catchUpSyncs || this.#options.wasCutOff(node);
      if (needsFullSync) this.#catchUpPeers.add(node);
      if (needsFullSync && !isCatchingUp) void this.#catchUp();
      else this.syncPair(node);
    }
  }

  /** Starts a full sync. */
  syncWith(node: NodeId): void {
    this.#start(node, undefined);
  }

  /** Starts a sync of only this node's and the peer's own claim and record. */
  syncPair(node: NodeId): void {
    this.#start(node, [this.#options.network.self, node]);
  }

  /** Asks a random peer for the claims and records of some members. */
  askAbout(members: readonly NodeId[]): void {
    const peer = this.#selectPeer();
    if (peer !== undefined) void this.#sync(peer, members);
  }

  /** Periodically syncs with a random member until the signal aborts. Never rejects. */
  async run(): Promise<void> {
    const { clock, random, timing, slowdown, signal } = this.#options;
    while (!signal.aborted) {
      const jitter = 0.75 + random.next() / 2;
      const intervalMs = timing.syncIntervalMs * jitter;
      await clock.sleep(intervalMs, { signal }).catch(() => undefined);
      // Skips turns instead of sleeping longer, so that no long sleep outlasts the slowdown.
      if (slowdown() > 1 && random.next() > 1 / slowdown()) continue;
      const peer = this.#selectPeer();
      if (peer !== undefined && !signal.aborted) this.syncWith(peer);
    }
  }

  #selectPeer(): NodeId | undefined {
    const { network, random } = this.#options;
    const peers = [...network.connected.get()].sort();
    return peers[randomBelow(random, Math.max(1, peers.length))];
  }

  /** Syncs with one waiting peer at a time, until enough have responded. Never rejects. */
  async #catchUp(): Promise<void> {
    let successes = 0;
    // The loop also visits the peers that are added meanwhile.
    for (const node of this.#catchUpPeers) {
      if (successes >= catchUpSyncs || this.#options.signal.aborted) break;
      if (this.#connected.has(node) && (await this.#sync(node, undefined))) successes += 1;
      this.#catchUpPeers.delete(node);
    }
    this.#catchUpPeers.clear();
  }

  /** Calls during a sync with the same member are coalesced into one follow-up. */
  #start(node: NodeId, about: Scope): void {
    const inFlight = this.#inFlight.get(node);
    if (inFlight !== undefined) {
      if (inFlight.followUp === undefined || about === undefined) inFlight.followUp = { about };
      return;
    }
    this.#inFlight.set(node, {});
    void this.#sync(node, about).then(() => {
      const followUp = this.#inFlight.get(node)?.followUp;
      this.#inFlight.delete(node);
      if (followUp && !this.#options.signal.aborted) this.#start(node, followUp.about);
    });
  }

  /** Returns whether the sync succeeded. Never rejects. */
  async #sync(node: NodeId, about: Scope): Promise<boolean> {
    const { signal, logger } = this.#options;
    try {
      await this.#exchange(node, about);
      if (about === undefined) this.#fullSyncs += 1;
      return true;
    } catch (error) {
      if (!signal.aborted)
        logger.debug({ node, error: messageOf(error) }, "anti-entropy sync failed");
      return false;
    }
  }

  async #exchange(node: NodeId, about: Scope): Promise<void> {
    const { network, clock, signal, slowdown, offer, merge } = this.#options;
    using bounded = deadline(clock, { timeoutMs: syncTimeoutMs * slowdown(), signal });
    const send = async (sync: GossipSync) => {
      const request = encodeGossip({ ...sync, ...(about && { about }) });
      return decodeSync(await network.request(node, syncProtocol, request, bounded));
    };
    const remote = await send({ ...offer([], about), records: [] });
    merge(remote, node);
    const missing = offer(remote.digest, about);
    if (missing.records.length > 0) await send(missing);
  }
}
