// Checks the invariants of gossip during a simulation.

import type { Gossip } from "../../src/gossip/index.ts";
import { recordSigningBytes } from "../../src/gossip/record-table.ts";
import type { NodeId } from "../../src/lib/index.ts";
import type { GossipCluster, SimNode } from "./cluster.ts";
import { simSigner } from "./signer.ts";
import type { GossipSwarmConfig } from "./swarm.ts";

type Version = { readonly epoch: number; readonly version: number };

/** Grace period after a start, during which a node's view and status are not checked. */
const startupGraceMs = 10_000;
/** Allowance for polling intervals and message latency. */
const slackMs = 1_500;

/** Returns the worst-case time until every node has marked an unresponsive member failed. */
export function failedWithinMs({ timing }: Pick<GossipSwarmConfig, "timing">): number {
  const { silenceMs, pingIntervalMs, pingTimeoutMs, indirectTimeoutMs } = timing;
  const noticedMs = silenceMs + 2 * pingIntervalMs + pingTimeoutMs + indirectTimeoutMs;
  return noticedMs + timing.suspicionMaxMs + slackMs;
}

/** Checks every change in each node's view of members and records. */
export class GossipChecker {
  changes = 0;
  readonly #cluster: GossipCluster;
  readonly #swarm: GossipSwarmConfig;
  readonly #trace: (text: () => string) => void;

  constructor(
    cluster: GossipCluster,
    options: { readonly swarm: GossipSwarmConfig; readonly trace: (text: () => string) => void },
  ) {
    this.#cluster = cluster;
    this.#swarm = options.swarm;
    this.#trace = options.trace;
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
  findDivergence(): string | undefined {
    const running = this.#members();
    const newest = new Map<NodeId, string>();
    for (const { id, gossip } of running) {
      const own = gossip?.records.get().get(id);
      newest.set(id, own === undefined ? "nothing" : `${own.epoch}.${own.version}`);
    }
    for (const observer of running) {
      const difference = this.#findDivergenceOn(observer, newest);
      if (difference !== undefined) return difference;
    }
    return undefined;
  }

  /** On a healthy network, checks that all members detect a node's exit in time. */
  expectExitDetected(node: SimNode): void {
    if (this.#swarm.profile !== "benign") return;
    const { queue } = this.#cluster;
    const sinceMs = queue.now;
    queue.after(2 * failedWithinMs(this.#swarm), () => {
      if (node.state === "running" || (node.process?.startedAtMs ?? 0) > sinceMs) return;
      for (const observer of this.#members()) {
        const isOld = (observer.process?.startedAtMs ?? 0) < sinceMs - startupGraceMs;
        const status = observer.gossip?.members.get().get(node.id)?.status;
        if (!isOld || status === undefined || status === "failed" || status === "left") continue;
        this.#fail(
          `${observer.id} still sees ${node.id} as ${status}, although it exited at ${sinceMs}`,
        );
      }
    });
  }

  /** On a healthy network, checks that a record promptly reaches all members. */
  expectPropagation(node: SimNode): void {
    if (this.#swarm.profile !== "benign") return;
    const { queue } = this.#cluster;
    queue.after(100, () => {
      const sent = node.gossip?.records.get().get(node.id);
      const { process } = node;
      if (sent === undefined || process === undefined) return;
      const isSettled = (subject: SimNode) =>
        queue.now - (subject.process?.startedAtMs ?? 0) > startupGraceMs;
      const receivers = this.#members()
        .filter(isSettled)
        .map((observer) => ({ observer, observerProcess: observer.process }));
      if (!isSettled(node) || process.isPaused) return;
      queue.after(5_000, () => {
        if (node.process !== process) return;
        for (const { observer, observerProcess } of receivers) {
          const isEligible =
            observer.process === observerProcess && observer.admitted.get().has(node.id);
          const known = observer.gossip?.records.get().get(node.id);
          if (!isEligible || observer.process?.isPaused === true || isAtLeast(known, sent))
            continue;
          this.#fail(
            `${observer.id} has not received record ${sent.epoch}.${sent.version} of ${node.id}`,
          );
        }
      });
    });
  }

  #watchMembers(observer: SimNode, gossip: Gossip): void {
    const { process } = observer;
    let before = gossip.members.get();
    const check = () => {
      const members = gossip.members.get();
      for (const [subject, { status, incarnation }] of members) {
        const was = before.get(subject);
        if (was?.status === status && was.incarnation === incarnation) continue;
        this.changes += 1;
        this.#trace(
          () => `${observer.id} sees ${subject} as ${status} at incarnation ${incarnation}`,
        );
        if (was !== undefined && incarnation < was.incarnation) {
          this.#fail(`${observer.id} went back from incarnation ${was.incarnation} of ${subject}`);
        }
        if (subject === observer.id)
          observer.usedIncarnation = Math.max(observer.usedIncarnation, incarnation);
        const isSame = was?.incarnation === incarnation;
        if (isSame && was.status === "left" && status === "failed") {
          this.#fail(`${observer.id} marked ${subject} failed after it left`);
        }
        if (status === "failed") this.#checkFalsePositive(observer, subject, status);
        const isOneLink = this.#swarm.profile === "one_link";
        if (status === "suspect" && isOneLink) this.#checkFalsePositive(observer, subject, status);
      }
      this.#checkAdmitted(observer, members.keys());
      before = members;
    };
    gossip.members.subscribe(() => {
      if (observer.process === process) check();
    });
    before = new Map();
    check();
  }

  #watchRecords(observer: SimNode, gossip: Gossip): void {
    const { process } = observer;
    let before = gossip.records.get();
    gossip.records.subscribe(() => {
      if (observer.process !== process) return;
      const records = gossip.records.get();
      for (const [owner, record] of records) {
        const was = before.get(owner);
        if (was === record) continue;
        this.#trace(
          () => `${observer.id} has record ${record.epoch}.${record.version} of ${owner}`,
        );
        if (!simSigner(owner).verify(owner, recordSigningBytes(record), record.signature)) {
          this.#fail(`${observer.id} has a record that ${owner} never signed`);
        }
        if (was !== undefined && !isAtLeast(record, was)) {
          this.#fail(
            `${observer.id} went back from record ${was.epoch}.${was.version} of ${owner}`,
          );
        }
      }
      for (const owner of before.keys()) {
        if (records.has(owner) || !observer.admitted.get().has(owner)) continue;
        this.#fail(`${observer.id} lost the record of ${owner}`);
      }
      this.#checkAdmitted(observer, records.keys());
      before = records;
    });
  }

  /** Checks that a view contains no removed node. */
  #checkAdmitted(observer: SimNode, known: Iterable<NodeId>): void {
    const admitted = observer.admitted.get();
    for (const subject of known) {
      if (subject !== observer.id && !admitted.has(subject))
        this.#fail(`${observer.id} knows ${subject}, which was removed`);
    }
  }

  /** Checks for false positives: a running, reachable node must not be accused. */
  #checkFalsePositive(observer: SimNode, subject: NodeId, status: "failed" | "suspect"): void {
    const { queue, nodes } = this.#cluster;
    const accused = nodes.get(subject);
    if (this.#swarm.profile === "chaos" || accused?.state !== "running") return;
    const isSettled = (node: SimNode) =>
      queue.now - (node.process?.startedAtMs ?? 0) > startupGraceMs;
    if (!isSettled(observer) || !isSettled(accused)) return;
    if (!this.#cluster.admitted.has(subject) || !accused.admitted.get().has(observer.id)) return;
    this.#fail(`${observer.id} marked ${subject} ${status}, although it is running and reachable`);
  }

  #findDivergenceOn(observer: SimNode, newest: ReadonlyMap<NodeId, string>): string | undefined {
    const members = observer.gossip?.members.get() ?? new Map<NodeId, never>();
    const records = observer.gossip?.records.get() ?? new Map<NodeId, never>();
    const running = this.#members();
    for (const subject of this.#cluster.admitted) {
      const node = this.#cluster.nodes.get(subject);
      const status = members.get(subject)?.status ?? "unknown";
      // A stopped node may be `left` or `failed`, but all members must agree.
      const first = running[0]?.gossip;
      const expectedStatus =
        node?.state === "running"
          ? "alive"
          : (first?.members.get().get(subject)?.status ?? "unknown");
      if (status !== expectedStatus)
        return `${observer.id} sees ${subject} as ${status} instead of ${expectedStatus}`;
      // The last running node cannot rule out a partition, so it marks no peer failed.
      const isOver = status === "failed" || status === "left" || running.length === 1;
      if (node?.state !== "running" && !isOver) {
        return `${observer.id} sees ${subject} as ${status}, although it is not running`;
      }
      const held = records.get(subject);
      const version = held === undefined ? "nothing" : `${held.epoch}.${held.version}`;
      const known = first?.records.get().get(subject);
      const others = known === undefined ? "nothing" : `${known.epoch}.${known.version}`;
      const expected = newest.get(subject) ?? others;
      if (version !== expected)
        return `${observer.id} has ${version} of ${subject} instead of ${expected}`;
    }
    return undefined;
  }

  /** Returns the running, admitted nodes. */
  #members(): readonly SimNode[] {
    const { running, admitted } = this.#cluster;
    return running.filter(({ id }) => admitted.has(id));
  }

  #fail(text: string): void {
    this.#cluster.reportViolation(text);
  }
}

/** Independent of the production comparison, which is under test. */
function isAtLeast(known: Version | undefined, minimum: Version): boolean {
  if (known === undefined) return false;
  if (known.epoch !== minimum.epoch) return known.epoch > minimum.epoch;
  return known.version >= minimum.version;
}
