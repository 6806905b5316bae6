// Writes committed changes and this node's observations to the event journal.

import type { NodeId, ReadableCell } from "../../../lib/index.ts";
import {
  type AppliedEntry,
  type ClusterState,
  type LogStatus,
  nodeName,
  type TaskStatus,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { Explanations } from "../../../scheduler/index.ts";
import {
  aboutTask,
  agreedEvents,
  defaultJournalLimits,
  type EventDraft,
  logStatusEvents,
  type MemberBelief,
  MemberWatch,
  nodeObject,
  PendingWatch,
  quorumEvent,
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
type Watched = {
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
  readonly members: ReadableCell<ReadonlyMap<NodeId, MemberBelief>>;
  readonly log: ReadableCell<LogStatus>;
  readonly explanations: ReadableCell<Explanations>;
  readonly isUpgrading?: (node: NodeId) => boolean;
};

/** Keeps a leader election from being reported as a lost quorum. */
const quorumPatienceMs = 3_000;
/** A starting daemon has no quorum until it has found its peers. */
const startPatienceMs = 15_000;

export class EventRecorder {
  readonly journal: EventJournal;
  readonly #options: RecorderOptions;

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

  applied({ before, after, command, atMs, asker }: AppliedEntry): void {
    // After a restart, the Raft log is replayed from the last snapshot.
    if (after.index <= this.journal.lastIndex) return;
    const now = this.#options.clock.now();
    const timeMs = atMs ?? ("nowMs" in command ? command.nowMs : now);
    // A new node replays old entries. Skip those that are already past retention.
    if (timeMs < now - defaultJournalLimits.keepMs) return;
    this.journal.record(agreedEvents({ before, after, command }, { timeMs, asker }));
  }

  restored(_before: ClusterState, after: ClusterState): void {
    this.journal.leap(after.index);
  }

  snapshotTaken(index: number): void {
    this.journal.mark(index);
  }

  /** Starts recording observed changes. Returns a function that stops it. */
  watch(watched: Watched): () => void {
    const { statuses, log, explanations } = watched;
    const stops = [
      this.#watchTasks(statuses),
      this.#watchMembers(watched),
      this.#watchLog(log),
      this.#watchQuorum(log),
      this.#watchPending(explanations),
    ];
    const { self, version } = this.#options;
    const state = this.#known();
    const node = nodeName(state, self);
    const message = `Skein ${version} started on ${node}.`;
    this.note({ reason: "DaemonStarted", object: nodeObject(state, self), node, message });
    return () => {
      for (const stop of stops) stop();
    };
  }

  /** Returns the replicated state, with this node added if it is not in it yet. */
  #known(): ClusterState {
    const { self, name, state } = this.#options;
    const agreed = state.get();
    if (agreed.nodes.has(self)) return agreed;
    const own = { id: self, name, address: "", labels: {}, admittedAtMs: 0 };
    const nodes = new Map(agreed.nodes).set(self, { ...own, eligibility: "active" });
    return { ...agreed, nodes };
  }

  #watchTasks(statuses: ReadableCell<readonly TaskStatus[]>): () => void {
    const { self, clock } = this.#options;
    const startedAtMs = clock.now();
    let before: readonly TaskStatus[] = [];
    const look = () => {
      const after = statuses.get();
      const state = this.#known();
      const node = nodeName(state, self);
      const about = (id: TaskStatus["taskId"]) => ({ ...aboutTask(state, id), node });
      this.note(...taskStatusEvents(before, after, about, { startedAtMs }));
      before = after;
    };
    look();
    return statuses.subscribe(look);
  }

  #watchMembers({ members, log, isUpgrading }: Watched): () => void {
    const { self } = this.#options;
    const watch = new MemberWatch(self, members.get());
    return members.subscribe(() => {
      const drafts = watch.changes(members.get(), this.#known(), isUpgrading);
      const { voters, hasQuorum } = log.get();
      // Only voters record what every node sees, unless this node has no quorum.
      const isTeller = voters.includes(self) || !hasQuorum;
      this.note(...drafts.filter(({ key }) => isTeller || key === undefined));
    });
  }

  #watchLog(log: ReadableCell<LogStatus>): () => void {
    const { self } = this.#options;
    let before: LogStatus | undefined;
    const look = () => {
      const after = log.get();
      // The gap between two leaders is not an event.
      if (after.leader === undefined) return;
      const { voters } = after;
      // A leader elected before this daemon started was recorded by the other voters.
      const isNews = before !== undefined || after.leader === self;
      const known = before ?? { leader: undefined, term: 0, voters };
      if (isNews) this.note(...logStatusEvents(known, after, { self, state: this.#known() }));
      before = after;
    };
    look();
    return log.subscribe(look);
  }

  #watchQuorum(log: ReadableCell<LogStatus>): () => void {
    const { self, clock } = this.#options;
    let told: boolean | undefined;
    let waiting: AbortController | undefined;
    const tell = (hasQuorum: boolean) => {
      if (told !== undefined || !hasQuorum) {
        this.note(quorumEvent(hasQuorum, { self, state: this.#known() }));
      }
      told = hasQuorum;
    };
    const look = () => {
      const { hasQuorum } = log.get();
      if (hasQuorum) {
        waiting?.abort();
        waiting = undefined;
        if (told !== true) tell(true);
      } else if (told !== false && waiting === undefined) {
        waiting = new AbortController();
        const patienceMs = told === undefined ? startPatienceMs : quorumPatienceMs;
        clock.sleep(patienceMs, { signal: waiting.signal }).then(
          () => tell(false),
          () => undefined,
        );
      }
    };
    look();
    const stop = log.subscribe(look);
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
