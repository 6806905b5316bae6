// A simulated cluster that runs the production gossip code.

import { type Gossip, type GossipTiming, startGossip } from "../../src/gossip/index.ts";
import { encodeGossip } from "../../src/gossip/message.ts";
import { recordSigningBytes } from "../../src/gossip/record-table.ts";
import {
  Cell,
  type NodeId,
  nodeId,
  type Random,
  randomBelow,
  silentLogger,
} from "../../src/lib/index.ts";
import type { PeerNetwork } from "../../src/transport/index.ts";
import { VirtualTime } from "../virtual-time.ts";
import type { SharedCores } from "./cpu.ts";
import { type NetworkConditions, SimNetwork } from "./network.ts";
import { SimProcess } from "./process.ts";
import { simSigner } from "./signer.ts";

type Change = { readonly kind: "add" | "remove"; readonly node: NodeId };

/** A simulated node, which outlives its processes. */
export class SimNode {
  readonly id: NodeId;
  readonly clockRate: number;
  /** The incarnation stored on its disk. */
  incarnation = 0;
  /** Number of membership changes that it has applied. */
  applied = 0;
  state: "running" | "crashed" | "left" = "crashed";
  /** The highest incarnation used since its disk was last wiped. */
  usedIncarnation = 0;
  process: SimProcess | undefined;
  gossip: Gossip | undefined;
  network: PeerNetwork | undefined;
  admitted = new Cell<ReadonlySet<NodeId>>(new Set());
  records = 0;

  constructor(id: NodeId, clockRate: number) {
    this.id = id;
    this.clockRate = clockRate;
  }
}

export type GossipClusterOptions = {
  readonly random: Random;
  readonly timing: GossipTiming;
  readonly conditions: NetworkConditions;
  readonly clockSkew: number;
  readonly maxLagMs: number;
  /** Makes work take CPU time, on these cores. */
  readonly cores?: SharedCores;
  /** Called when a node's gossip has started, before it receives any message. */
  readonly onStart?: (node: SimNode, gossip: Gossip) => void;
  readonly trace?: (text: () => string) => void;
};

/** Runs many gossip nodes in virtual time, with methods to inject faults. */
export class GossipCluster extends VirtualTime {
  readonly network: SimNetwork;
  readonly nodes = new Map<NodeId, SimNode>();
  checkedSignatures = 0;
  readonly #options: GossipClusterOptions;
  /** Admissions and removals in commit order. */
  readonly #log: Change[] = [];
  readonly #admittedAt: ReadonlySet<NodeId>[] = [new Set()];

  constructor(options: GossipClusterOptions) {
    super();
    this.#options = options;
    const trace = options.trace ?? (() => undefined);
    this.network = new SimNetwork({ ...options, queue: this.queue, trace });
  }

  /** The members in the committed state. */
  get admitted(): ReadonlySet<NodeId> {
    return this.#admittedAt.at(-1) ?? new Set();
  }

  get running(): readonly SimNode[] {
    return [...this.nodes.values()].filter(({ state }) => state === "running");
  }

  /** Admits a node without starting it. */
  admit(name: string): SimNode {
    const id = nodeId(name);
    const { random, clockSkew } = this.#options;
    const rate = 1 + clockSkew * (2 * random.next() - 1);
    const node = this.nodes.get(id) ?? new SimNode(id, rate);
    this.nodes.set(id, node);
    this.#commit({ kind: "add", node: id });
    return node;
  }

  remove(node: SimNode): void {
    this.#commit({ kind: "remove", node: node.id });
  }

  start(node: SimNode): void {
    const { random, timing, onStart } = this.#options;
    const process = new SimProcess(node.id, {
      queue: this.queue,
      clockRate: node.clockRate,
      cores: this.#options.cores,
      onWake: () => {
        this.markPendingWork();
      },
    });
    const admitted = new Cell(this.#seenBy(node));
    const admits = (id: NodeId) => admitted.get().has(id);
    const network = this.network.join(process, admits);
    Object.assign(node, { process, admitted, network, state: "running", gossip: undefined });
    this.markPendingWork();
    const incarnation = {
      load: () => node.incarnation,
      save: (value: number) => {
        node.incarnation = value;
      },
    };
    const { clock } = process;
    void startGossip({
      network,
      signer: simSigner(node.id, {
        onSign: () => process.charge("signatures"),
        onVerify: () => {
          process.charge("signatures");
          this.checkedSignatures += 1;
        },
      }),
      admitted,
      incarnation,
      clock,
      random,
      logger: silentLogger,
      timing,
    }).then(
      (gossip) => {
        node.gossip = gossip;
        onStart?.(node, gossip);
        this.publish(node);
      },
      (error: unknown) => this.reportViolation(`${node.id} failed to start: ${String(error)}`),
    );
    this.queue.after(this.#lagMs(), () => this.#applyUpTo(node, this.#log.length));
  }

  /** Kills a node's process, or powers off its host. */
  crash(node: SimNode, { isPoweredOff = false }: { readonly isPoweredOff?: boolean } = {}): void {
    if (node.process !== undefined) node.process.isUp = false;
    this.network.leave(node.id, isPoweredOff);
    Object.assign(node, { state: "crashed", process: undefined, gossip: undefined });
  }

  /** Announces a graceful leave and exits shortly afterwards. */
  leave(node: SimNode): void {
    const { process } = node;
    process?.dispatch(() => void node.gossip?.leave());
    this.queue.after(200, () => {
      if (node.process !== process) return;
      this.crash(node);
      node.state = "left";
    });
  }

  publish(node: SimNode): void {
    node.records += 1;
    // Consecutive bodies share most lines, so they travel as deltas. Every 16th must be fetched.
    const lines = [0, 1, 2, 3].map((line) => `the status of task number ${node.records + line}`);
    const text = `${node.id} ${lines.join("\n")}`;
    const body = Buffer.from(node.records % 16 === 0 ? text.padEnd(16_000) : text);
    node.process?.dispatch(() => node.gossip?.publish(body));
  }

  /** Publishes a record whose broadcast is lost, unless the node delays it. */
  publishLost(node: SimNode): void {
    this.#options.trace?.(() => `${node.id} publishes a record that is LOST`);
    this.network.dropsPublications = true;
    this.publish(node);
    this.network.dropsPublications = false;
  }

  /** Sends a record in the victim's name, signed with the attacker's own key. */
  forge(
    attacker: SimNode,
    { victim, recipient }: { readonly victim: SimNode; readonly recipient: SimNode },
  ): void {
    const epoch = victim.usedIncarnation + 1;
    const unsigned = { owner: victim.id, epoch, version: 1, body: Buffer.from("forged") };
    const signature = simSigner(attacker.id).sign(recordSigningBytes(unsigned));
    const body = encodeGossip({ claims: [], digest: [], records: [{ ...unsigned, signature }] });
    const { signal } = new AbortController();
    attacker.process?.dispatch(() => {
      attacker.network
        ?.request(recipient.id, "/skein/sync/1", body, { signal })
        .catch(() => undefined);
    });
  }

  /** Applies all committed membership changes on every node. */
  catchUpAll(): void {
    for (const node of this.nodes.values()) this.#applyUpTo(node, this.#log.length);
  }

  #commit(change: Change): void {
    const next = new Set(this.admitted);
    if (change.kind === "add") next.add(change.node);
    else next.delete(change.node);
    this.#log.push(change);
    this.#admittedAt.push(next);
    const index = this.#log.length;
    for (const node of this.nodes.values()) {
      this.queue.after(this.#lagMs(), () => this.#applyUpTo(node, index));
    }
  }

  /** Applies the membership changes up to `index` on one node. */
  #applyUpTo(node: SimNode, index: number): void {
    const { process } = node;
    if (process === undefined) return;
    process.dispatch(() => {
      if (index <= node.applied) return;
      node.applied = index;
      const next = this.#seenBy(node);
      if (next.symmetricDifference(node.admitted.get()).size === 0) return;
      node.admitted.set(next);
      this.network.admissionChanged(node.id);
    });
  }

  /** Before its first entry, a node knows only the seeds from its join. */
  #seenBy(node: SimNode): ReadonlySet<NodeId> {
    if (node.applied > 0) return this.#admittedAt[node.applied] ?? new Set();
    return new Set([node.id, ...[...this.admitted].slice(0, 3)]);
  }

  #lagMs(): number {
    return randomBelow(this.#options.random, this.#options.maxLagMs);
  }
}
