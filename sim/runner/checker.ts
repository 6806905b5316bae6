// Checks the safety invariants of the Raft runner simulation.

import type { NodeId } from "../../src/lib/index.ts";
import { decodeConfiguration } from "../../src/raft/configuration.ts";
import type { Configuration, LogStorage, RaftStatus } from "../../src/raft/index.ts";
import type { Snapshot } from "../../src/raft/raft-log.ts";
import { AppliedProposals } from "../../src/raft/runner/applied-proposals.ts";
import { AppliedState, decodeValue, toProposalId } from "./applied-state.ts";

/** A write as first applied. Every other node must apply it identically. */
type Written = { readonly index: number; readonly value: number; readonly digest: number };

const maxVerified = 8;

/** The currently durable part of a node's log. */
export type DurableLog = Pick<
  LogStorage,
  "hardState" | "firstIndex" | "lastIndex" | "term" | "entries" | "snapshotMeta"
>;

/** Compares what each node applies, votes and snapshots with the first observation of it. */
export class RunnerChecker {
  readonly #reportViolation: (text: string) => void;
  readonly #snapshotBytes: number;
  readonly #written: Written[] = [];
  /** Positions in `#written`. */
  readonly #positions = new Map<number, number>();
  readonly #votes = new Map<string, NodeId>();
  readonly #leaders = new Map<number, NodeId>();
  /** The configuration at each snapshot index, taken from the log of the node that created it. */
  readonly #configurations = new Map<number, string>();
  /** Recently verified snapshots. Most are checked more than once. */
  readonly #verified = new Map<number, Uint8Array>();
  /** All writes up to this index are known. */
  #settledIndex = 0;

  constructor(options: {
    readonly reportViolation: (text: string) => void;
    readonly snapshotBytes: number;
  }) {
    this.#reportViolation = options.reportViolation;
    this.#snapshotBytes = options.snapshotBytes;
  }

  /** Index of the newest write that any node has applied. */
  get lastIndex(): number {
    return this.#written.at(-1)?.index ?? 0;
  }

  get writes(): number {
    return this.#written.length;
  }

  get terms(): number {
    return this.#leaders.size;
  }

  indexOf(value: number): number | undefined {
    const position = this.#positions.get(value);
    return position === undefined ? undefined : this.#written[position]?.index;
  }

  /** Checks a write that a node has just applied. */
  checkApplied(node: NodeId, { count, index, digest }: AppliedState, command: Uint8Array): void {
    const value = decodeValue(command);
    const position = count - 1;
    const known = this.#written[position];
    if (known !== undefined) {
      if (known.index !== index || known.digest !== digest) {
        const was = `write ${known.value} at ${known.index}`;
        this.#reportViolation(
          `${node} applies write ${value} at ${index}, but another node applied ${was}`,
        );
      }
      return;
    }
    const earlier = this.indexOf(value);
    if (earlier !== undefined) {
      this.#reportViolation(`${node} applies write ${value} again at ${index}, after ${earlier}`);
    }
    if (index <= Math.max(this.#settledIndex, this.lastIndex)) {
      this.#reportViolation(
        `${node} applies write ${value} at ${index}, where other nodes applied none`,
      );
    }
    this.#positions.set(value, position);
    this.#written.push({ index, value, digest });
  }

  /** Checks that a term has only one leader. */
  checkLeader(node: NodeId, term: number): void {
    const known = this.#leaders.get(term);
    if (known === node) return;
    if (known !== undefined) this.#reportViolation(`${known} and ${node} both lead term ${term}`);
    this.#leaders.set(term, node);
  }

  checkVote(node: NodeId, term: number, candidate: NodeId): void {
    const key = `${node} ${term}`;
    const earlier = this.#votes.get(key) ?? candidate;
    if (earlier !== candidate) {
      this.#reportViolation(
        `${node} votes for ${candidate} in term ${term}, after one for ${earlier}`,
      );
    }
    this.#votes.set(key, candidate);
  }

  /** Checks that the status of one process never regresses. */
  checkStatus(node: NodeId, old: RaftStatus, status: RaftStatus): void {
    if (status.leader === node) this.checkLeader(node, status.term);
    const { term, commitIndex, appliedIndex } = status;
    if (term < old.term || commitIndex < old.commitIndex || appliedIndex < old.appliedIndex) {
      this.#reportViolation(
        `${node} went back, from ${formatStatus(old)} to ${formatStatus(status)}`,
      );
    }
    if (appliedIndex > commitIndex)
      this.#reportViolation(`${node} applied uncommitted entries: ${formatStatus(status)}`);
  }

  /**
   * Checks that a snapshot holds the state and deduplication table at its index. Returns the
   * problem, if any.
   */
  findSnapshotProblem({ meta, data }: Snapshot): string | undefined {
    const expected = this.#verified.get(meta.index);
    if (expected !== undefined && Buffer.compare(expected, data) === 0) return undefined;
    const applied = new AppliedProposals();
    const state = new AppliedState(this.#snapshotBytes);
    let bytes: Uint8Array;
    try {
      bytes = applied.restore(data);
      state.restore(bytes, meta.index);
    } catch (error) {
      return `is unreadable: ${String(error)}`;
    }
    const { count } = state;
    const last = this.#written[count - 1];
    const next = this.#written[count];
    if (count > this.#written.length || (last?.index ?? 0) > meta.index) {
      return "has writes after its index";
    }
    if (next !== undefined && next.index <= meta.index) {
      return `lacks write ${next.value} at ${next.index}`;
    }
    if ((last?.digest ?? 0) !== state.digest) return "does not match the state at its index";
    if (!state.isEncodedAs(bytes)) return "contains bytes of another snapshot";
    const missing = this.#written
      .slice(0, count)
      .find(({ value, index }) => applied.indexOf(toProposalId(value)) !== index);
    if (missing !== undefined) return `does not list write ${missing.value} as applied`;
    if (count === this.#written.length) {
      this.#settledIndex = Math.max(this.#settledIndex, meta.index);
    }
    this.#cacheVerified({ meta, data });
    return undefined;
  }

  #cacheVerified({ meta, data }: Snapshot): void {
    this.#verified.set(meta.index, data);
    const [oldest] = this.#verified.keys();
    if (this.#verified.size > maxVerified && oldest !== undefined) this.#verified.delete(oldest);
  }

  /** Checks the configuration of a snapshot that a node is about to write. */
  findConfigurationProblem({ meta }: Snapshot, log: DurableLog): string | undefined {
    const actual = formatConfiguration(meta.configuration);
    const known = this.#configurations.get(meta.index);
    const expected = known ?? findConfiguration(log, meta.index);
    if (expected === undefined) return "was not created by any node";
    this.#configurations.set(meta.index, expected);
    return expected === actual ? undefined : `has the members ${actual} instead of ${expected}`;
  }
}

/** Returns the configuration at an index of a node's log, or undefined if the log is shorter. */
function findConfiguration(log: DurableLog, index: number): string | undefined {
  if (log.lastIndex() < index) return undefined;
  const from = log.firstIndex();
  const entries =
    from > index ? [] : log.entries({ from, to: index, maxBytes: Number.POSITIVE_INFINITY });
  const last = entries.findLast(({ kind }) => kind === "configuration");
  const before = log.snapshotMeta()?.configuration;
  if (last !== undefined) return formatConfiguration(decodeConfiguration(last.data));
  return before === undefined ? undefined : formatConfiguration(before);
}

function formatConfiguration({
  voters,
  votersOutgoing,
  learners,
  learnersNext,
}: Configuration): string {
  return [voters, votersOutgoing, learners, learnersNext].map((nodes) => nodes.join(",")).join("/");
}

function formatStatus({ term, commitIndex, appliedIndex }: RaftStatus): string {
  return `term ${term}, commit ${commitIndex}, applied ${appliedIndex}`;
}
