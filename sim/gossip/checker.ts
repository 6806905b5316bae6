// Checks the invariants of gossip during a simulation.

import type { Gossip } from "../../src/gossip/index.ts";
import type { NodeId } from "../../src/lib/index.ts";
import type { GossipCluster, SimNode } from "./cluster.ts";
import type { Swarm } from "./swarm.ts";

type Version = { readonly epoch: number; readonly version: number };

/** Grace period after a start, during which a node's view and status are not checked. */
const newcomerMs = 10_000;
/** Allowance for polling intervals and message latency. */
const slackMs = 1_500;

/** Returns the worst-case time until every node has marked an unresponsive member failed. */
export function failedWithinMs({ timing }: Pick<Swarm, "timing">): number {
  const { silenceMs, pingIntervalMs, pingTimeoutMs, indirectTimeoutMs } = timing;
  const noticedMs = silenceMs + 2 * pingIntervalMs + pingTimeoutMs + indirectTimeoutMs;
  return noticedMs + timing.suspicionMaxMs + slackMs;
}

/** Checks every change in each node's view of members and records. */
export class Checker {
  changes = 0;
  readonly #cluster: GossipCluster;
  readonly #swarm: Swarm;
  readonly #note: (text: () => string) => void;

  constructor(
    cluster: GossipCluster,
    options: { readonly swarm: Swarm; readonly note: (text: () => string) => void },
  ) {
    this.#cluster = cluster;
    this.#swarm = options.swarm;
    this.#note = options.note;
  }

  /** Watches one process of a node. */
  watch(node: SimNode, gossip: Gossip): void {
    const own = gossip.members.get().get(node.id)?.incarnation ?? 0;
    if (own <= node.usedIncarnation) {
      this.#fail(`${node.id} reused incarnation ${own} after a restart`);
    }
    this.#watchMembers(node, gossip);
    this.#watchRecords(node, gossip);
  }

  /** Describes the first wrong or diverging view. Returns undefined once all have converged. */
  difference(): string | undefined {
    const running = this.#members();
    const newest = new Map<NodeId, string>();
    for (const { id, gossip } of running) {
      const own = gossip?.records.get().get(id);
      newest.set(id, own === undefined ? "nothing" : `${own.epoch}.${own.version}`);
    }
    for (const on of running) {
      const difference = this.#differenceOn(on, newest);
      if (difference !== undefined) return difference;
    }
    return undefined;
  }

  /** On a healthy network, checks that all members detect a node's exit in time. */
  expectKnownEnd(node: SimNode): void {
    if (this.#swarm.mood !== "benign") return;
    const { queue } = this.#cluster;
    const sinceMs = queue.now;
    queue.after(2 * failedWithinMs(this.#swarm), () => {
      if (node.state === "running" || (node.machine?.startedAtMs ?? 0) > sinceMs) return;
      for (const on of this.#members()) {
        const isOld = (on.machine?.startedAtMs ?? 0) < sinceMs - newcomerMs;
        const status = on.gossip?.members.get().get(node.id)?.status;
        if (!isOld || status === undefined || status === "failed" || status === "left") continue;
        this.#fail(`${on.id} still sees ${node.id} as ${status}, although it exited at ${sinceMs}`);
      }
    });
  }

  /** On a healthy network, checks that a record promptly reaches all members. */
  expectSpread(node: SimNode): void {
    if (this.#swarm.mood !== "benign") return;
    const { queue } = this.#cluster;
    queue.after(100, () => {
      const sent = node.gossip?.records.get().get(node.id);
      const { machine } = node;
      if (sent === undefined || machine === undefined) return;
      const isSettled = (of: SimNode) => queue.now - (of.machine?.startedAtMs ?? 0) > newcomerMs;
      const receivers = this.#members()
        .filter(isSettled)
        .map((on) => ({ on, life: on.machine }));
      if (!isSettled(node) || machine.isPaused) return;
      queue.after(5_000, () => {
        if (node.machine !== machine) return;
        for (const { on, life } of receivers) {
          const isThere = on.machine === life && on.admitted.get().has(node.id);
          const known = on.gossip?.records.get().get(node.id);
          if (!isThere || on.machine?.isPaused === true || isAtLeast(known, sent)) continue;
          this.#fail(
            `${on.id} has not received record ${sent.epoch}.${sent.version} of ${node.id}`,
          );
        }
      });
    });
  }

  #watchMembers(on: SimNode, gossip: Gossip): void {
    const { machine } = on;
    let before = gossip.members.get();
    const look = () => {
      const members = gossip.members.get();
      for (const [of, { status, incarnation }] of members) {
        const was = before.get(of);
        if (was?.status === status && was.incarnation === incarnation) continue;
        this.changes += 1;
        this.#note(() => `${on.id} sees ${of} as ${status} at incarnation ${incarnation}`);
        if (was !== undefined && incarnation < was.incarnation) {
          this.#fail(`${on.id} went back from incarnation ${was.incarnation} of ${of}`);
        }
        if (of === on.id) on.usedIncarnation = Math.max(on.usedIncarnation, incarnation);
        const isSame = was?.incarnation === incarnation;
        if (isSame && was.status === "left" && status === "failed") {
          this.#fail(`${on.id} marked ${of} failed after it left`);
        }
        if (status === "failed") this.#checkBlamed(on, of, status);
        const isOneLink = this.#swarm.mood === "one_link";
        if (status === "suspect" && isOneLink) this.#checkBlamed(on, of, status);
      }
      this.#checkAdmitted(on, members.keys());
      before = members;
    };
    gossip.members.subscribe(() => {
      if (on.machine === machine) look();
    });
    before = new Map();
    look();
  }

  #watchRecords(on: SimNode, gossip: Gossip): void {
    const { machine } = on;
    let before = gossip.records.get();
    gossip.records.subscribe(() => {
      if (on.machine !== machine) return;
      const records = gossip.records.get();
      for (const [owner, record] of records) {
        const was = before.get(owner);
        if (was === record) continue;
        this.#note(() => `${on.id} has record ${record.epoch}.${record.version} of ${owner}`);
        if (!Buffer.from(record.body).toString().startsWith(`${owner} `)) {
          this.#fail(`${on.id} has a forged record of ${owner}`);
        }
        if (was !== undefined && !isAtLeast(record, was)) {
          this.#fail(`${on.id} went back from record ${was.epoch}.${was.version} of ${owner}`);
        }
      }
      for (const owner of before.keys()) {
        if (records.has(owner) || !on.admitted.get().has(owner)) continue;
        this.#fail(`${on.id} lost the record of ${owner}`);
      }
      this.#checkAdmitted(on, records.keys());
      before = records;
    });
  }

  /** Checks that a view contains no removed node. */
  #checkAdmitted(on: SimNode, known: Iterable<NodeId>): void {
    const admitted = on.admitted.get();
    for (const of of known) {
      if (of !== on.id && !admitted.has(of)) this.#fail(`${on.id} knows ${of}, which was removed`);
    }
  }

  /** Checks for false positives: a running, reachable node must not be accused. */
  #checkBlamed(on: SimNode, of: NodeId, status: "failed" | "suspect"): void {
    const { queue, nodes } = this.#cluster;
    const accused = nodes.get(of);
    if (this.#swarm.mood === "chaos" || accused?.state !== "running") return;
    const isSettled = (node: SimNode) => queue.now - (node.machine?.startedAtMs ?? 0) > newcomerMs;
    if (!isSettled(on) || !isSettled(accused)) return;
    if (!this.#cluster.admitted.has(of) || !accused.admitted.get().has(on.id)) return;
    this.#fail(`${on.id} marked ${of} ${status}, although it is running and reachable`);
  }

  #differenceOn(on: SimNode, newest: ReadonlyMap<NodeId, string>): string | undefined {
    const members = on.gossip?.members.get() ?? new Map<NodeId, never>();
    const records = on.gossip?.records.get() ?? new Map<NodeId, never>();
    const running = this.#members();
    for (const of of this.#cluster.admitted) {
      const node = this.#cluster.nodes.get(of);
      const status = members.get(of)?.status ?? "unknown";
      // A stopped node may be `left` or `failed`, but all members must agree.
      const first = running[0]?.gossip;
      const expectedStatus =
        node?.state === "running" ? "alive" : (first?.members.get().get(of)?.status ?? "unknown");
      if (status !== expectedStatus)
        return `${on.id} sees ${of} as ${status} instead of ${expectedStatus}`;
      // The last running node cannot rule out a partition, so it marks no peer failed.
      const isOver = status === "failed" || status === "left" || running.length === 1;
      if (node?.state !== "running" && !isOver) {
        return `${on.id} sees ${of} as ${status}, although it is not running`;
      }
      const held = records.get(of);
      const version = held === undefined ? "nothing" : `${held.epoch}.${held.version}`;
      const known = first?.records.get().get(of);
      const others = known === undefined ? "nothing" : `${known.epoch}.${known.version}`;
      const expected = newest.get(of) ?? others;
      if (version !== expected) return `${on.id} has ${version} of ${of} instead of ${expected}`;
    }
    return undefined;
  }

  /** Returns the running, admitted nodes. */
  #members(): readonly SimNode[] {
    const { running, admitted } = this.#cluster;
    return running.filter(({ id }) => admitted.has(id));
  }

  #fail(text: string): void {
    this.#cluster.violated(text);
  }
}

/** Independent of the production comparison, which is under test. */
function isAtLeast(known: Version | undefined, wanted: Version): boolean {
  if (known === undefined) return false;
  if (known.epoch !== wanted.epoch) return known.epoch > wanted.epoch;
  return known.version >= wanted.version;
}
