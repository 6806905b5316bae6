// The invariants of the `stale-disk` simulation. Each violation begins with the name of its check.

import type { NodeId } from "../../src/lib/index.ts";
import type { PeerMessage } from "../../src/raft/index.ts";
import type { SimCluster } from "../cluster/cluster.ts";
import type { SimHost } from "../cluster/host.ts";
import type { SimProcess } from "../gossip/process.ts";
import type { StorageContext } from "../storage/context.ts";

/** A host that runs from an older disk. */
export type StaleHost = {
  readonly host: SimHost;
  /** False for a snapshot of the last seconds, which no peer may be able to tell from the disk. */
  readonly isRecognizable: boolean;
  /** Whether it has been without a network at any time since its start. */
  readonly wasUnplugged: () => boolean;
};

export class StaleDiskChecker {
  stale: StaleHost | undefined;
  readonly #context: StorageContext;
  readonly #cluster: SimCluster;
  /** The ids of the tokens whose creation was acknowledged. */
  readonly #acknowledged = new Set<string>();

  constructor(context: StorageContext, cluster: SimCluster) {
    this.#context = context;
    this.#cluster = cluster;
  }

  onAcknowledged(tokenId: string): void {
    this.#acknowledged.add(tokenId);
    this.#context.count("acknowledged changes");
  }

  onStandsBack(host: SimHost, evidence: string): void {
    if (host === this.stale?.host) return;
    this.#cluster.reportViolation(`healthy node: ${host.id} stands back, because ${evidence}`);
  }

  onRaftMessages(from: SimProcess, messages: readonly PeerMessage[]): void {
    if (from !== this.stale?.host.process || !this.stale.isRecognizable) return;
    const vote = messages.find(({ kind }) => kind.includes("vote") || kind === "append_accepted");
    if (vote !== undefined)
      this.#cluster.reportViolation(`no vote: ${from.id} sends ${vote.kind} from an older disk`);
  }

  /** A node that reaches no peer must start its tasks, since it cannot know better. */
  onTaskStart(host: SimHost): void {
    const { stale } = this;
    if (host !== stale?.host || !stale.isRecognizable) return;
    if (this.#couldHaveKnown(stale))
      this.#cluster.reportViolation(`older data: ${host.id} starts a task on an older disk`);
    else this.#context.count("starts without a peer to ask");
  }

  /** Returns the first acknowledged change that an intact node lacks. */
  findMissingChange(): string | undefined {
    for (const { id, daemon, standsBack } of this.#cluster.hosts) {
      if (standsBack) continue;
      const tokens = daemon?.store.state.get().tokens;
      const missing = this.#acknowledged.values().find((token) => !tokens?.has(token));
      if (missing !== undefined) return `${id} lacks the token ${missing}`;
    }
    return undefined;
  }

  /** Whether every intact node has a report that names the node as stale. */
  isCauseKnown(node: NodeId): boolean {
    return this.#cluster.awake.every(({ daemon }) =>
      daemon?.observations
        .get()
        .reports.values()
        .some(({ stalePeers }) => stalePeers?.includes(node)),
    );
  }

  /** Whether a peer that has recorded the node was reachable throughout this daemon's life. */
  #couldHaveKnown({ host, wasUnplugged }: StaleHost): boolean {
    if (wasUnplugged() || host.disturbedAtMs > host.startedAtMs) return false;
    const uptimeMs = this.#context.now - host.startedAtMs;
    return this.#cluster.hosts.some(
      (peer) =>
        peer.id !== host.id &&
        this.#cluster.quietMs(peer) > uptimeMs &&
        peer.disk.generations.peers.some(([node]) => node === host.id),
    );
  }
}
