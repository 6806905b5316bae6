import { failedWithinMs as failedWithin } from "../../sim/gossip/checker.ts";
import { GossipCluster, type SimNode } from "../../sim/gossip/cluster.ts";
import {
  type Gossip,
  type GossipTiming,
  gossipTimings,
  type MemberStatus,
} from "../../src/gossip/index.ts";
import { type NodeId, seededRandom } from "../../src/lib/index.ts";
import type { PeerNetwork } from "../../src/transport/index.ts";

export const timing = gossipTimings.lan;
export const failedWithinMs = failedWithin({ timing });

/** A simulated gossip cluster with no faults except those that a test injects. */
export class GossipWorld {
  readonly ids: readonly NodeId[];
  /** The network trace. */
  readonly trace: string[] = [];
  readonly clock = {
    now: () => 1_700_000_000_000 + this.#cluster.queue.now,
    advance: (ms: number) => this.#cluster.advanceTo(this.#cluster.queue.now + ms),
  };
  readonly #cluster: GossipCluster;

  constructor(count: number, seed: number, preset: GossipTiming = timing) {
    this.#cluster = new GossipCluster({
      random: seededRandom(seed),
      timing: preset,
      conditions: { lossRate: 0, duplicateRate: 0, maxDelayMs: 20, hasGate: false },
      clockSkew: 0,
      maxLagMs: 1,
      trace: (text) => this.trace.push(text()),
    });
    const nodes = Array.from({ length: count }, (_, at) => this.#cluster.admit(`node-${at}`));
    this.ids = nodes.map(({ id }) => id);
  }

  get sent(): number {
    const { requests, frames, publications } = this.#cluster.network.sent;
    return requests + frames + publications;
  }

  get checkedSignatures(): number {
    return this.#cluster.checkedSignatures;
  }

  get largestBytes(): number {
    return this.#cluster.network.sent.largestBytes;
  }

  set faults({ lossRate, duplicateRate }: { lossRate: number; duplicateRate: number }) {
    const { network } = this.#cluster;
    network.conditions = { ...network.conditions, lossRate, duplicateRate };
  }

  /** Sets the wall clock offset of all running nodes. */
  set wallClockErrorMs(errorMs: number) {
    for (const { process } of this.#cluster.running) {
      if (process !== undefined) process.wallErrorMs = errorMs;
    }
  }

  async start(id: NodeId): Promise<Gossip> {
    this.#cluster.start(this.#node(id));
    await this.clock.advance(0);
    return this.gossip(id);
  }

  async startAll(): Promise<void> {
    for (const id of this.ids) await this.start(id);
  }

  /** Kills a node's process. */
  crash(id: NodeId): void {
    this.#cluster.crash(this.#node(id));
  }

  /** Wipes a node's stored incarnation. */
  loseDisk(id: NodeId): void {
    Object.assign(this.#node(id), { incarnation: 0, usedIncarnation: 0 });
  }

  gossip(id: NodeId): Gossip {
    const { gossip } = this.#node(id);
    if (gossip === undefined) throw new Error(`${id} is not running`);
    return gossip;
  }

  networkOf(id: NodeId): PeerNetwork {
    const { network } = this.#node(id);
    if (network === undefined) throw new Error(`${id} is not running`);
    return network;
  }

  /** Returns the status of `subject` as seen by `observer`. */
  view(subject: NodeId, observer: NodeId): MemberStatus | undefined {
    return this.gossip(observer).members.get().get(subject)?.status;
  }

  /** Partitions two groups. Their traffic is dropped, not refused. */
  partition(left: readonly NodeId[], right: readonly NodeId[]): void {
    this.#forEachLink(left, right, (from, to) => this.#cluster.network.cut(from, to));
  }

  heal(left: readonly NodeId[], right: readonly NodeId[]): void {
    this.#forEachLink(left, right, (from, to) => this.#cluster.network.heal(from, to));
  }

  /** Advances time until the condition holds. Returns the elapsed time, or undefined on timeout. */
  until(limitMs: number, test: () => boolean): Promise<number | undefined> {
    return this.#cluster.until(limitMs, test);
  }

  /** Whether every running node sees running nodes as alive and all others as failed. */
  isConverged(): boolean {
    const running = new Set(this.#cluster.running.map(({ id }) => id));
    return [...running].every((observer) =>
      this.ids.every(
        (subject) => this.view(subject, observer) === (running.has(subject) ? "alive" : "failed"),
      ),
    );
  }

  /** Returns a live list of running nodes that get marked failed. */
  watchFalsePositives(): readonly string[] {
    const falsePositives: string[] = [];
    for (const { id: observer, gossip } of this.#cluster.running) {
      gossip?.members.subscribe(() => {
        for (const [subject, { status }] of gossip.members.get()) {
          const isRunning = this.#node(subject).state === "running";
          if (status === "failed" && isRunning) falsePositives.push(`${observer} of ${subject}`);
        }
      });
    }
    return falsePositives;
  }

  #node(id: NodeId): SimNode {
    const node = this.#cluster.nodes.get(id);
    if (node === undefined) throw new Error(`unknown node ${id}`);
    return node;
  }

  #forEachLink(
    left: readonly NodeId[],
    right: readonly NodeId[],
    change: (from: NodeId, to: NodeId) => void,
  ): void {
    for (const a of left) {
      for (const b of right) {
        change(a, b);
        change(b, a);
      }
    }
  }
}
