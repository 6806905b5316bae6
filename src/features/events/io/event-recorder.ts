// Writes committed changes and this node's observations to the event journal.

import type { NodeId, ReadableCell } from "../../../lib/index.ts";
import { isRenewal } from "../../../model/state/fsm/renewals.ts";
import {
  type AppliedEntry,
  type ClusterState,
  type LogStatus,
  nodeName,
  type TaskStatus,
} from "../../../model/state/index.ts";
import { isShuttingDown } from "../../../model/state/scheduling/shutdown.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { Explanations } from "../../../scheduler/index.ts";
import {
  deriveCommittedEvents,
  type EventDraft,
  MemberWatch,
  nodeObject,
  type ObservedMember,
  PendingWatch,
  quorumEvent,
  raftStatusEvents,
  taskEventFields,
  taskStatusEvents,
} from "../index.ts";
import type { EventJournal } from "./event-journal.ts";

type RecorderOptions = Pick<NodeContext, "self" | "state" | "clock"> & {
  /** This node's name, used until its admission appears in the replicated state. */
  readonly name: string;
  readonly version: string;
  readonly journal: EventJournal;
};

/** The sources of observed events. */
type ObservedSources = {
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
  readonly members: ReadableCell<ReadonlyMap<NodeId, ObservedMember>>;
  readonly log: ReadableCell<LogStatus>;
  readonly explanations: ReadableCell<Explanations>;
  readonly isUpgrading?: (node: NodeId) => boolean;
};

/** Keeps a leader election from being reported as a lost quorum. */
const quorumGraceMs = 3_000;
/** A starting daemon has no quorum until it has found its peers. */
const startupGraceMs = 15_000;

export class EventRecorder {
  readonly journal: EventJournal;
  readonly #options: RecorderOptions;
  /**
   * Member events that a non-voter holds back until it is clear that the quorum is lost. Otherwise
   * every node would record, and gossip, the failure of a leader.
   */
  #held: EventDraft[] | undefined;

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.journal = options.journal;
  }

  /**
   * Records events that derive neither from the replicated state nor from the sources of {@link
   * watch}.
   */
  note(...drafts: readonly EventDraft[]): void {
    this.journal.observe(drafts, { index: this.#options.state.get().index });
  }

  applied(entry: AppliedEntry): void {
    if (isRenewal(entry)) return;
    const { before, after, command, atMs, asker: actor } = entry;
    // After a restart, the Raft log is replayed from the last snapshot.
    if (after.index <= this.journal.lastIndex) return;
    const now = this.#options.clock.now();
    const timeMs = atMs ?? ("nowMs" in command ? command.nowMs : now);
    // A new node replays old entries. Skip those that are already past retention.
    if (this.journal.isExpired(timeMs)) return;
    this.journal.record(
      deriveCommittedEvents({ before, after, command }, { timeMs, asker: actor }),
    );
  }

  restored(_before: ClusterState, after: ClusterState): void {
    this.journal.skipTo(after.index);
  }

  snapshotTaken(index: number): void {
    this.journal.mark(index);
  }

  /** Starts recording observed changes. Returns a function that stops it. */
  watch(sources: ObservedSources): () => void {
    const { statuses, log, explanations } = sources;
    const stops = [
      this.#watchTasks(statuses),
      this.#watchMembers(sources),
      this.#watchRaft(log),
      this.#watchQuorum(log),
      this.#watchPending(explanations),
    ];
    const { self, version } = this.#options;
    const state = this.#stateWithSelf();
    const node = nodeName(state, self);
    const message = `Skein ${version} started on ${node}.`;
    this.note({ reason: "DaemonStarted", object: nodeObject(state, self), node, message });
    return () => {
      for (const stop of stops) stop();
    };
  }

  /** Returns the replicated state, with this node added if it is not in it yet. */
  #stateWithSelf(): ClusterState {
    const { self, name, state } = this.#options;
    const committed = state.get();
    if (committed.nodes.has(self)) return committed;
    const own = { id: self, name, address: "", labels: {}, admittedAtMs: 0 };
    const nodes = new Map(committed.nodes).set(self, { ...own, eligibility: "active" });
    return { ...committed, nodes };
  }

  #watchTasks(statuses: ReadableCell<readonly TaskStatus[]>): () => void {
    const { self, clock } = this.#options;
    const startedAtMs = clock.now();
    let before: readonly TaskStatus[] = [];
    const check = () => {
      const after = statuses.get();
      const state = this.#stateWithSelf();
      const node = nodeName(state, self);
      const fieldsFor = (id: TaskStatus["taskId"]) => ({ ...taskEventFields(state, id), node });
      const daemon = { startedAtMs, isShuttingDown: isShuttingDown(state.nodes.get(self)) };
      this.note(...taskStatusEvents(before, after, fieldsFor, daemon));
      before = after;
    };
    check();
    return statuses.subscribe(check);
  }

  #watchMembers({ members, log, isUpgrading }: ObservedSources): () => void {
    const { self } = this.#options;
    const watch = new MemberWatch(self, members.get());
    return members.subscribe(() => {
      const drafts = watch.changes(members.get(), this.#stateWithSelf(), isUpgrading);
      const { voters, hasQuorum } = log.get();
      // Only voters record what every node sees, unless this node has no quorum.
      const isReporter = voters.includes(self) || (!hasQuorum && this.#held === undefined);
      this.note(...drafts.filter(({ key }) => isReporter || key === undefined));
      if (!isReporter) this.#held?.push(...drafts.filter(({ key }) => key !== undefined));
    });
  }

  #watchRaft(log: ReadableCell<LogStatus>): () => void {
    const { self } = this.#options;
    let before: LogStatus | undefined;
    const check = () => {
      const after = log.get();
      // The gap between two leaders is not an event.
      if (after.leader === undefined) return;
      const { voters } = after;
      // A leader elected before this daemon started was recorded by the other voters.
      const isNew = before !== undefined || after.leader === self;
      const previous = before ?? { leader: undefined, term: 0, voters };
      if (isNew)
        this.note(...raftStatusEvents(previous, after, { self, state: this.#stateWithSelf() }));
      before = after;
    };
    check();
    return log.subscribe(check);
  }

  #watchQuorum(log: ReadableCell<LogStatus>): () => void {
    const { self, clock } = this.#options;
    let reported: boolean | undefined;
    let waiting: AbortController | undefined;
    const report = (hasQuorum: boolean) => {
      this.note(...(this.#held ?? []));
      this.#held = undefined;
      if (reported !== undefined || !hasQuorum) {
        this.note(quorumEvent(hasQuorum, { self, state: this.#stateWithSelf() }));
      }
      reported = hasQuorum;
    };
    const check = () => {
      const { hasQuorum } = log.get();
      if (hasQuorum) {
        waiting?.abort();
        waiting = undefined;
        this.#held = undefined;
        if (reported !== true) report(true);
      } else if (reported !== false && waiting === undefined) {
        waiting = new AbortController();
        this.#held = [];
        const graceMs = reported === undefined ? startupGraceMs : quorumGraceMs;
        clock.sleep(graceMs, { signal: waiting.signal }).then(
          () => report(false),
          () => undefined,
        );
      }
    };
    check();
    const stop = log.subscribe(check);
    return () => {
      stop();
      waiting?.abort();
    };
  }

  #watchPending(explanations: ReadableCell<Explanations>): () => void {
    const watch = new PendingWatch();
    return explanations.subscribe(() => {
      this.note(...watch.changes([...explanations.get().values()].flat()));
    });
  }
}
