// Connects the state machine to Raft: holds this node's copy of the state and submits commands.

import { assert, Cell, type ReadableCell } from "../../../lib/index.ts";
import { finishSteps, type Steps } from "../../../lib/steps.ts";
import { type ClusterState, stateBeforeBootstrap } from "../cluster-state.ts";
import { chooseRules } from "./choose-rules.ts";
import { clusterVersionOf, maxClusterVersion } from "./cluster-version.ts";
import type { Command, Outcome } from "./command.ts";
import { type EntryMetadata, encodeCommand, validateProposal } from "./command-codec.ts";
import { inferOutcome } from "./infer-outcome.ts";
import type { CommandLog, StateMachine, SubmitOptions } from "./log-interfaces.ts";
import { isRenewal } from "./renewals.ts";
import { currentRules, type Rules } from "./rules.ts";
import { decodeState, encodeStateChunks, encodeStateInSteps } from "./snapshot.ts";
import { DigestChain, type StateDigest } from "./state-digest.ts";

/** An accepted entry, with the state before and after it. */
export type AppliedEntry = EntryMetadata & {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly command: Command;
};

/** The latest entry that was skipped because it cannot be decoded, and how many there were. */
export type SkippedEntry = {
  readonly index: number;
  readonly problem: string;
  readonly count: number;
};

/** Receives state changes synchronously and in log order. Must not throw. */
export type StoreObserver = {
  applied(entry: AppliedEntry): void;
  /** A snapshot replaced the state. The entries in between are unknown. */
  restored(before: ClusterState, after: ClusterState): void;
  /** A snapshot is being taken, so the entries up to `index` may be compacted. */
  snapshotTaken(index: number): void;
};

/** Outcomes are read right after they are applied, so a few thousand are enough. */
const maxCachedOutcomes = 4_096;

/** The rejection message for a committed command that may or may not have taken effect. */
export const unknownOutcome =
  "The change was committed while this node was disconnected, so its result is unknown. Check the current state: skein ls, skein events";

/**
 * This node's copy of the replicated state. Raft applies entries to it, readers subscribe to it,
 * and `submit` is the only way to change it.
 */
export class ClusterStore implements StateMachine {
  readonly #state = new Cell<ClusterState>(stateBeforeBootstrap);
  readonly #outcomes = new Map<number, Outcome>();
  readonly #digests = new DigestChain();
  readonly #skipped = new Cell<SkippedEntry | undefined>(undefined);
  #observers: readonly StoreObserver[] = [];
  #proposedAtMs: number | undefined;
  /** The rules of the last entry. Frozen ones stay loaded for as long as they are held here. */
  #rules: Rules = currentRules;
  #wantsSnapshot = false;

  /** A renewal is a quiet change. */
  get state(): ReadableCell<ClusterState> {
    return this.#state;
  }

  /** Undefined again once a snapshot has replaced the state. */
  get skipped(): ReadableCell<SkippedEntry | undefined> {
    return this.#skipped;
  }

  /**
   * The proposer's wall-clock time of the last applied entry. Undefined after a snapshot restore.
   */
  get proposedAtMs(): number | undefined {
    return this.#proposedAtMs;
  }

  /** The latest state digest. It is equal on all nodes with the same log. */
  get digest(): StateDigest | undefined {
    return this.#digests.last;
  }

  /** The digest at an index, for comparison with another node's. Only recent ones are kept. */
  digestAt(index: number): number | undefined {
    return this.#digests.at(index);
  }

  /** Replaces the observers. */
  setObservers(...observers: readonly StoreObserver[]): void {
    this.#observers = observers;
  }

  apply({ index, term, data }: Parameters<StateMachine["apply"]>[0]): void {
    const before = this.#state.get();
    assert(index > before.index, `entry ${index} comes after the applied ${before.index}`);
    const entry = this.#decode(before, data);
    const { state, outcome } =
      entry === undefined
        ? this.#rules.applyUnreadable(before, index)
        : this.#rules.applyEntry(before, { index, term }, entry);
    if (clusterVersionOf(state) > maxClusterVersion) {
      throw new Error(
        `The cluster is now at cluster version ${clusterVersionOf(state)}, but this daemon supports only up to ${maxClusterVersion}. Upgrade it.`,
      );
    }
    const isRaise = entry?.command.kind === "raise_rules" && outcome.kind === "accepted";
    if (isRaise && this.#rules === currentRules) this.#wantsSnapshot = true;
    this.#outcomes.set(index, outcome);
    if (this.#outcomes.size > maxCachedOutcomes) {
      const oldest = this.#outcomes.keys().next();
      if (!oldest.done) this.#outcomes.delete(oldest.value);
    }
    this.#digests.recordEntry({ index, bytes: data.byteLength }, () => encodeStateChunks(state));
    this.#proposedAtMs = entry?.atMs;
    if (entry && isRenewal({ before, after: state, ...entry })) this.#state.setQuietly(state);
    else this.#state.set(state);
    if (entry === undefined) {
      const count = (this.#skipped.get()?.count ?? 0) + 1;
      this.#skipped.set({ index, problem: this.#rules.describeUndecodable(data), count });
    } else if (outcome.kind === "accepted") {
      for (const each of this.#observers) each.applied({ before, after: state, ...entry });
    }
  }

  /** Selects the rules of an entry, and decodes it as their release does. */
  #decode(state: ClusterState, data: Uint8Array): ReturnType<Rules["decodeEntry"]> {
    const entry = currentRules.decodeEntry(data);
    this.#rules = chooseRules(state, entry?.command);
    return this.#rules === currentRules ? entry : this.#rules.decodeEntry(data);
  }

  /** True after the raise to this release's version, so that the next start loads no frozen rules. */
  get wantsSnapshot(): boolean {
    return this.#wantsSnapshot;
  }

  snapshot(): Uint8Array {
    return Buffer.concat(finishSteps(this.snapshotInSteps()));
  }

  /** Encodes the state as of the first step. Entries may be applied between steps. */
  *snapshotInSteps(): Steps<readonly Uint8Array[]> {
    const state = this.#state.get();
    this.#wantsSnapshot = false;
    for (const each of this.#observers) each.snapshotTaken(state.index);
    const digest = yield* this.#digests.store();
    return yield* encodeStateInSteps(state, digest);
  }

  check(snapshot: Uint8Array): void {
    decodeState(snapshot);
  }

  restore(snapshot: Uint8Array, index: number): void {
    this.#outcomes.clear();
    const { state, digest } = decodeState(snapshot);
    this.#rules = chooseRules(state, undefined);
    this.#digests.restore(digest);
    this.#proposedAtMs = undefined;
    this.#skipped.set(undefined);
    const before = this.#state.get();
    this.#state.set({ ...state, index });
    for (const each of this.#observers) each.restored(before, this.#state.get());
  }

  /**
   * Proposes `command` and resolves with its outcome once this node has applied it. The options
   * include the {@link EntryMetadata} to store with it.
   * @throws CodedError `no_quorum` from the log.
   */
  async submit(
    log: CommandLog,
    command: Command,
    { atMs, authority, asker, ...options }: SubmitOptions & EntryMetadata,
  ): Promise<Outcome> {
    const problem = validateProposal(command);
    if (problem !== undefined) return { kind: "rejected", code: "invalid", message: `${problem}.` };
    const index = await log.propose(encodeCommand(command, atMs, authority, asker), options);
    const outcome = this.#outcomes.get(index);
    // If a snapshot covered the entry, it was committed but its outcome was never computed here.
    return (
      outcome ??
      inferOutcome(this.#state.get(), { command, index }) ?? {
        kind: "rejected",
        code: "conflict",
        message: unknownOutcome,
      }
    );
  }
}
