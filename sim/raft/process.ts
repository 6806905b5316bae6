import { assert, type NodeId } from "../../src/lib/index.ts";
import type { Entry, HardState, SaveBatch } from "../../src/raft/log-storage.ts";
import type { Message, Outgoing } from "../../src/raft/message.ts";
import { decodeProposal } from "../../src/raft/proposal.ts";
import { Raft, type RaftOptions } from "../../src/raft/raft.ts";
import type { Snapshot } from "../../src/raft/raft-log.ts";
import type { Persist, Ready } from "../../src/raft/ready.ts";
import { AppliedProposals } from "../../src/raft/runner/applied-proposals.ts";
import type { RaftSimContext } from "./context.ts";
import { buildSafetyRules, type DriverBug } from "./planted-bugs.ts";
import { RegisterStateMachine } from "./register-state-machine.ts";
import type { OpenedLog, SimStore, StoreTask } from "./store.ts";

export type RaftProcessOptions = {
  readonly self: NodeId;
  readonly context: RaftSimContext;
  readonly store: SimStore;
  readonly opened: OpenedLog;
  readonly send: (outgoing: Outgoing) => void;
};

type WaitingRead = { readonly index: number; readonly done: () => void };

/** One process in the Raft simulation: the production core, driven the way the daemon drives it. */
export class RaftProcess {
  readonly raft: Raft;
  readonly proposals = new AppliedProposals();
  readonly registers = new RegisterStateMachine();
  readonly #options: RaftProcessOptions;
  readonly #context: RaftSimContext;
  /** Clients waiting for their proposal to be applied here. */
  readonly #waiting = new Map<string, (index: number) => void>();
  readonly #rounds = new Map<number, (index: number) => void>();
  #waitingReads: WaitingRead[] = [];
  #isDead = false;
  #isSnapshotting = false;
  #entriesSinceSnapshot = 0;
  #tracedState = "";

  constructor(options: RaftProcessOptions) {
    const { self, context, opened } = options;
    this.#options = options;
    this.#context = context;
    const { snapshot, storage } = opened;
    if (snapshot !== undefined) this.#restore(snapshot);
    const raftOptions: RaftOptions = {
      self,
      storage,
      random: context.random,
      timing: context.swarm.timing,
      appliedIndex: snapshot?.meta.index ?? 0,
      limits: context.swarm.limits,
      rules: buildSafetyRules(context.bug),
      announcement: context.swarm.announcement,
    };
    this.raft = context.bug?.raft?.(raftOptions) ?? new Raft(raftOptions);
    context.checker.recordRestart(self);
  }

  /** Kills the process. Its pending work never completes. */
  kill(): void {
    this.#isDead = true;
  }

  tick(): void {
    const { ticksUntilDue } = this.raft;
    this.raft.tick();
    const ready = this.raft.takeReady();
    if (ready !== undefined) {
      // The daemon sleeps until the tick that is due.
      assert(ticksUntilDue === 1, "a tick produces work only when it is due");
      this.#perform(ready);
    }
    this.drain();
  }

  /** Reports that a peer's exit closed the connection to it. */
  reportDisconnect(from: NodeId): void {
    this.raft.reportDisconnect(from);
    this.drain();
  }

  receive(from: NodeId, message: Message): void {
    const { raft } = this;
    if (message.kind === "snapshot_request" && this.#hasBug("restores_older_snapshot")) {
      if (message.meta.index <= raft.commitIndex) this.#restore(message);
    }
    raft.step(from, message);
    this.drain();
  }

  /** Appends a client's proposal on the leader. Returns whether it was accepted. */
  propose(id: string, encoded: Uint8Array): boolean {
    const isApplied = this.proposals.indexOf(id) !== undefined;
    const result = this.raft.propose(isApplied ? [] : [encoded]);
    const isAppended = result.kind === "appended";
    if (isAppended && !isApplied && this.#hasBug("acknowledges_when_appended")) {
      const waiting = this.#waiting.get(id);
      this.#waiting.delete(id);
      waiting?.(result.lastIndex);
    }
    this.drain();
    return isAppended;
  }

  /** Calls `done` once the proposal is applied here. */
  whenApplied(id: string, done: (index: number) => void): void {
    const index = this.proposals.indexOf(id);
    if (index === undefined) this.#waiting.set(id, done);
    else done(index);
  }

  /** Runs one ReadIndex round on the leader. */
  readIndex(done: (index: number) => void): void {
    const context = this.raft.readIndex();
    if (context !== undefined) this.#rounds.set(context, done);
    this.drain();
  }

  whenIndexApplied(index: number, done: () => void): void {
    this.#waitingReads.push({ index, done });
    this.#serveReads();
  }

  loadSnapshot(done: (snapshot: Snapshot) => void): void {
    this.#options.store.loadSnapshot((snapshot) => {
      if (snapshot !== undefined && !this.#isDead) done(snapshot);
    });
  }

  /** Performs the core's pending work until there is none. */
  drain(): void {
    const { raft } = this;
    const { checker } = this.#context;
    const { self } = this.#options;
    this.#context.steps += 1;
    checker.checkNode(self, raft);
    if (raft.role !== "leader" && this.#rounds.size > 0) this.#rounds.clear();
    for (let ready = raft.takeReady(); ready !== undefined; ready = raft.takeReady()) {
      this.#perform(ready);
      checker.checkNode(self, raft);
    }
    this.#maybeSnapshot();
    if (this.#context.trace.isEnabled) this.#traceState();
  }

  #perform(ready: Ready): void {
    this.#send(ready.send);
    if (ready.persist !== undefined) this.#persist(ready.persist, ready.sendAfterPersist);
    for (const { to, term } of ready.sendSnapshots) this.#sendSnapshot(to, term);
    for (const entry of ready.apply) this.#apply(entry);
    for (const { context, index } of ready.reads) {
      const done = this.#rounds.get(context);
      this.#rounds.delete(context);
      done?.(index);
    }
    this.#serveReads();
  }

  #send(outgoing: readonly Outgoing[]): void {
    for (const each of outgoing) {
      this.#context.checker.checkMessage(this.#options.self, each.to, each.message);
      this.#options.send(each);
    }
  }

  #persist(persist: Persist, afterPersist: readonly Outgoing[]): void {
    const { self, store } = this.#options;
    const { checker } = this.#context;
    checker.checkPersist(self, persist, this.raft);
    const isEarly = ({ message }: Outgoing) => this.#isSentEarly(message);
    this.#send(afterPersist.filter(isEarly));
    store.write(this.#toStoreTasks(persist), () => {
      if (this.#isDead) return;
      if (persist.snapshot !== undefined) this.#restore(persist.snapshot);
      checker.recordPersisted(self, persist);
      this.raft.markPersisted();
      this.#send(afterPersist.filter((outgoing) => !isEarly(outgoing)));
      this.drain();
    });
  }

  #isSentEarly({ kind }: Message): boolean {
    switch (this.#context.bug?.driver) {
      case "acknowledges_before_sync":
        return kind === "append_accepted";
      case "votes_before_sync":
        return kind === "vote_response";
      case "requests_votes_before_sync":
        return kind === "vote_request";
      default:
        return false;
    }
  }

  #toStoreTasks({ snapshot, hardState, entries }: Persist): readonly StoreTask[] {
    const tasks: StoreTask[] = [];
    if (snapshot !== undefined) {
      tasks.push({ kind: "snapshot", ...snapshot, compactTo: undefined });
    }
    const written = hardState === undefined ? undefined : this.#applyHardStateBugs(hardState);
    const batch: SaveBatch = written === undefined ? { entries } : { hardState: written, entries };
    if (written !== undefined && this.#hasBug("writes_hard_state_first")) {
      tasks.push({ kind: "save", batch: { hardState: written, entries: [] } });
    }
    if (written !== undefined || entries.length > 0) tasks.push({ kind: "save", batch });
    return tasks;
  }

  #applyHardStateBugs(hardState: HardState): HardState {
    if (this.#hasBug("forgets_vote")) return { ...hardState, vote: undefined };
    if (this.#hasBug("forgets_term")) return { ...hardState, term: 1, vote: undefined };
    return hardState;
  }

  #apply(entry: Entry): void {
    const { self } = this.#options;
    const { checker } = this.#context;
    const { index } = entry;
    const proposal = entry.kind === "normal" ? decodeProposal(entry.data) : undefined;
    const id = proposal?.id ?? "";
    const isNew = this.proposals.indexOf(id) === undefined || this.#hasBug("applies_retries");
    const hasEffect = proposal !== undefined && isNew;
    if (hasEffect) {
      this.registers.write(proposal.data);
      this.proposals.add(id, index);
      checker.checkEffect(self, id, index);
    }
    this.registers.updateDigest(entry, { hasEffect });
    checker.checkApplied(self, entry, this.registers.digest);
    if (proposal !== undefined) this.#acknowledge(id);
    this.raft.markApplied(index);
    this.#entriesSinceSnapshot += 1;
  }

  #acknowledge(id: string): void {
    const index = this.proposals.indexOf(id);
    const done = this.#waiting.get(id);
    if (index === undefined || done === undefined) return;
    this.#waiting.delete(id);
    done(index);
  }

  #restore({ meta, data }: Snapshot): void {
    this.registers.restore(this.proposals.restore(data));
    this.#entriesSinceSnapshot = 0;
    const { checker, trace } = this.#context;
    checker.checkRestored(this.#options.self, meta.index, this.registers.digest);
    trace.line(() => `${this.#options.self} restored the snapshot ${meta.index}.${meta.term}`);
    for (const id of [...this.#waiting.keys()]) this.#acknowledge(id);
  }

  #serveReads(): void {
    if (this.#waitingReads.length === 0) return;
    const { appliedIndex } = this.raft;
    const isDue = ({ index }: WaitingRead) =>
      index <= appliedIndex || this.#hasBug("reads_before_applying");
    const due = this.#waitingReads.filter(isDue);
    if (due.length === 0) return;
    this.#waitingReads = this.#waitingReads.filter((read) => !isDue(read));
    for (const { done } of due) done();
  }

  #maybeSnapshot(): void {
    const { everyEntries, retainedEntries } = this.#context.swarm.snapshots;
    if (this.#isSnapshotting || this.#entriesSinceSnapshot < everyEntries) return;
    const { raft } = this;
    const isLater = this.#hasBug("snapshots_under_later_index");
    const index = isLater ? raft.commitIndex : raft.appliedIndex;
    const term = raft.termAt(index);
    if (term === undefined) return;
    this.#isSnapshotting = true;
    this.#entriesSinceSnapshot = 0;
    const configuration = this.#hasBug("snapshots_newest_configuration")
      ? raft.configuration
      : raft.configurationAt(index);
    const omitsProposals = this.#hasBug("snapshots_without_proposals");
    const table = omitsProposals ? new AppliedProposals() : this.proposals;
    const data = table.encode(this.registers.encode());
    const meta = { index, term, configuration };
    const { trace } = this.#context;
    trace.line(() => `${this.#options.self} takes the snapshot ${index}.${term}`);
    const compactTo = index - retainedEntries;
    this.#options.store.write([{ kind: "snapshot", meta, data, compactTo }], () => {
      this.#isSnapshotting = false;
    });
  }

  #sendSnapshot(to: NodeId, term: number): void {
    this.loadSnapshot(({ meta, data }) => {
      this.#options.send({ to, message: { kind: "snapshot_request", term, meta, data } });
    });
  }

  #hasBug(bug: DriverBug): boolean {
    return this.#context.bug?.driver === bug;
  }

  #traceState(): void {
    const { role, term, commitIndex, lastIndex, configuration } = this.raft;
    const { voters, votersOutgoing, learners } = configuration;
    const outgoing = votersOutgoing.length === 0 ? "" : ` (and ${votersOutgoing.join(",")})`;
    const learning = learners.length === 0 ? "" : ` learners ${learners.join(",")}`;
    const summary =
      `${this.#options.self} is ${role} of term ${term}, log ${lastIndex}, commit ${commitIndex}, ` +
      `voters ${voters.join(",")}${outgoing}${learning}`;
    if (summary === this.#tracedState) return;
    this.#tracedState = summary;
    this.#context.trace.line(() => summary);
  }
}
