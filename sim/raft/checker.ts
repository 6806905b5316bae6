// Checks Raft's safety properties after every step of a simulation.

import type { NodeId } from "../../src/lib/index.ts";
import { encodeConfiguration } from "../../src/raft/configuration.ts";
import type { Entry, HardState } from "../../src/raft/log-storage.ts";
import type { Message } from "../../src/raft/message.ts";
import type { Raft } from "../../src/raft/raft.ts";
import type { Persist } from "../../src/raft/ready.ts";

/** A safety or liveness property did not hold. */
export class Violation extends Error {}

type Committed = { readonly term: number; readonly seenInTerm: number; entry?: Entry };
type Written = { readonly entry: Entry; previousTerm: number | undefined };

/** Checks invariants against a reference log that no simulated node can see. */
export class RaftChecker {
  readonly #committed: Committed[] = [];
  readonly #leaders = new Map<number, NodeId>();
  readonly #votes = new Map<string, NodeId>();
  readonly #written = new Map<number, Written>();
  readonly #hardStates = new Map<NodeId, HardState>();
  readonly #commitIndexes = new Map<NodeId, number>();
  readonly #digests: number[] = [0];
  readonly #effects = new Map<string, number>();
  readonly #acknowledged = new Map<string, number>();

  get highestCommit(): number {
    return this.#committed.length;
  }

  get acknowledged(): ReadonlyMap<string, number> {
    return this.#acknowledged;
  }

  /** Checks election safety, leader completeness and commit safety after a node's step. */
  checkNode(node: NodeId, raft: Raft): void {
    if (raft.role === "leader") this.#checkLeader(node, raft);
    const { commitIndex } = raft;
    const from = this.#commitIndexes.get(node) ?? 0;
    if (commitIndex === from) return;
    if (commitIndex > raft.lastIndex) throw new Violation(`${node} committed beyond its log`);
    for (let index = from + 1; index <= commitIndex; index += 1) {
      const term = raft.termAt(index);
      if (term === undefined) continue; // Compacted into a snapshot, whose digest is checked.
      const known = this.#committed[index - 1];
      if (known === undefined) {
        if (index !== this.#committed.length + 1) throw new Violation(`commit gap at ${index}`);
        this.#committed.push({ term, seenInTerm: raft.term });
      } else if (known.term !== term) {
        throw new Violation(
          `commit safety: entry ${index} on ${node} differs from the committed one`,
        );
      }
    }
    this.#commitIndexes.set(node, commitIndex);
  }

  /** Records a restart, after which the node's commit index may be lower. */
  recordRestart(node: NodeId): void {
    this.#commitIndexes.delete(node);
  }

  checkMessage(from: NodeId, to: NodeId, message: Message): void {
    if (message.kind === "vote_request") this.#checkCandidacy(from, message.term);
    if (message.kind !== "vote_response" || !message.isGranted) return;
    const key = `${from} ${message.term}`;
    const earlier = this.#votes.get(key);
    if (earlier !== undefined && earlier !== to) {
      throw new Violation(`one vote per term: ${from} voted twice in term ${message.term}`);
    }
    this.#votes.set(key, to);
  }

  /**
   * Checks a pending write. Term and vote never regress, and entries with the same index and term
   * are identical, as are their predecessors (log matching).
   */
  checkPersist(node: NodeId, { hardState, entries }: Persist, raft: Raft): void {
    if (hardState !== undefined) {
      const earlier = this.#hardStates.get(node);
      const { term, vote } = hardState;
      if (term < (earlier?.term ?? 0)) throw new Violation(`${node} went back to term ${term}`);
      const isVoteOpen = earlier?.vote === undefined || earlier.term < term;
      if (!isVoteOpen && vote !== earlier.vote) throw new Violation(`${node} changed its vote`);
    }
    const first = entries[0];
    if (first === undefined) return;
    let previousTerm = raft.termAt(first.index - 1);
    for (const entry of entries) {
      this.#checkWritten(node, entry, previousTerm);
      previousTerm = entry.term;
    }
    this.#checkConfiguration(node, raft);
  }

  /** Records that a write was acknowledged as durable. */
  recordPersisted(node: NodeId, { hardState }: Persist): void {
    if (hardState !== undefined) this.#hardStates.set(node, hardState);
  }

  /** State machine safety: all nodes apply the same entry at each index. */
  checkApplied(node: NodeId, entry: Entry, digest: number): void {
    const { index } = entry;
    const known = this.#committed[index - 1];
    if (known === undefined) throw new Violation(`${node} applied uncommitted entry ${index}`);
    known.entry ??= entry;
    if (!isSameEntry(known.entry, entry) || known.term !== entry.term) {
      throw new Violation(`state machine safety: ${node} applied a different entry at ${index}`);
    }
    this.#checkDigest(node, index, digest);
  }

  /** Checks that a proposal takes effect exactly once, at the same index on all nodes. */
  checkEffect(node: NodeId, id: string, index: number): void {
    const earlier = this.#effects.get(id) ?? index;
    if (earlier !== index) {
      throw new Violation(`applied once: ${node} applied ${id} at ${index} and ${earlier}`);
    }
    this.#effects.set(id, index);
  }

  checkRestored(node: NodeId, index: number, digest: number): void {
    if (index > this.#committed.length)
      throw new Violation(`${node} restored a snapshot at uncommitted index ${index}`);
    this.#checkDigest(node, index, digest);
  }

  /** Records that a proposal was acknowledged to its client. */
  acknowledge(node: NodeId, id: string, index: number): void {
    if (index > this.#committed.length) {
      throw new Violation(`${node} acknowledged ${id} at ${index}, which is not committed`);
    }
    const effect = this.#effects.get(id);
    if (effect !== undefined && effect !== index) {
      throw new Violation(`${node} acknowledged ${id} at ${index}, but it is at ${effect}`);
    }
    this.#acknowledged.set(id, index);
  }

  /** Checks that no acknowledged write up to the node's applied index is lost. */
  checkAcknowledged(
    node: NodeId,
    appliedIndex: number,
    indexOf: (id: string) => number | undefined,
  ): void {
    for (const [id, index] of this.#acknowledged) {
      if (index > appliedIndex || indexOf(id) === index) continue;
      throw new Violation(`lost write: ${id} was acknowledged at ${index}, but ${node} lacks it`);
    }
  }

  /** Checks that a read covers everything committed anywhere before it started. */
  checkRead(
    node: NodeId,
    { index, minIndex }: { readonly index: number; readonly minIndex: number },
  ) {
    if (index < minIndex)
      throw new Violation(`stale read: ${node} returned index ${index}, below ${minIndex}`);
  }

  /**
   * A candidacy lost in a crash could be repeated with a shorter log and count votes granted for
   * the longer one. That outcome is rare, so its cause is checked directly.
   */
  #checkCandidacy(node: NodeId, term: number): void {
    const durable = this.#hardStates.get(node);
    if (durable?.term === term && durable.vote === node) return;
    if (durable !== undefined && durable.term > term) return;
    throw new Violation(`figure 2: ${node} requested votes in term ${term} before persisting it`);
  }

  /** Checks that the active configuration is the newest one in the log, committed or not. */
  #checkConfiguration(node: NodeId, raft: Raft): void {
    for (let index = raft.lastIndex; ; index -= 1) {
      const term = raft.termAt(index);
      // Earlier configurations are in the snapshot.
      if (term === undefined) return;
      const entry = this.#written.get(writtenKey(term, index))?.entry;
      if (entry?.kind !== "configuration") continue;
      if (Buffer.compare(entry.data, encodeConfiguration(raft.configuration)) === 0) return;
      throw new Violation(
        `the active configuration of ${node} differs from entry ${index} of its log`,
      );
    }
  }

  #checkLeader(node: NodeId, raft: Raft): void {
    const known = this.#leaders.get(raft.term);
    if (known === node) return;
    if (known !== undefined) {
      throw new Violation(`election safety: ${known} and ${node} lead term ${raft.term}`);
    }
    this.#leaders.set(raft.term, node);
    this.#committed.forEach(({ term, seenInTerm }, position) => {
      const own = raft.termAt(position + 1);
      const isCompacted = own === undefined && position < raft.commitIndex;
      if (seenInTerm >= raft.term || own === term || isCompacted) return;
      throw new Violation(`leader completeness: ${node} leads without entry ${position + 1}`);
    });
  }

  #checkWritten(node: NodeId, entry: Entry, previousTerm: number | undefined): void {
    const key = writtenKey(entry.term, entry.index);
    const known = this.#written.get(key);
    if (known === undefined) {
      this.#written.set(key, { entry, previousTerm });
      return;
    }
    const isSameBefore =
      previousTerm === undefined ||
      known.previousTerm === undefined ||
      previousTerm === known.previousTerm;
    if (!isSameBefore || !isSameEntry(known.entry, entry)) {
      const name = `${entry.index} of term ${entry.term}`;
      throw new Violation(`log matching: entry ${name} on ${node} differs from another node's`);
    }
    known.previousTerm ??= previousTerm;
  }

  #checkDigest(node: NodeId, index: number, digest: number): void {
    this.#digests[index] ??= digest;
    if (this.#digests[index] !== digest) {
      throw new Violation(`state machine safety: the state at ${index} differs on ${node}`);
    }
  }
}

function writtenKey(term: number, index: number): number {
  return term * 2 ** 24 + index;
}

function isSameEntry(left: Entry, right: Entry): boolean {
  if (left === right) return true;
  return left.kind === right.kind && Buffer.compare(left.data, right.data) === 0;
}
