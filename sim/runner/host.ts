// A simulated host that runs the production Raft runner and can crash, stop and pause.

import { Cell, type Logger, messageOf, type NodeId, nodeId } from "../../src/lib/index.ts";
import type { LogStorage } from "../../src/raft/index.ts";
import { type RaftRunner, type RaftStateMachine, startRaft } from "../../src/raft/index.ts";
import { SimProcess } from "../gossip/process.ts";
import { AppliedState } from "./applied-state.ts";
import { withStorageChecks } from "./checked-storage.ts";
import { type SentEntries, withTransportChecks } from "./checked-transport.ts";
import type { RunnerContext } from "./context.ts";
import { LogDisk } from "./log-disk.ts";

/** The components of one running process. */
export type RunnerInstance = {
  readonly process: SimProcess;
  readonly state: AppliedState;
  /** Returns the applied index before the current instant. */
  readonly appliedBefore: () => number;
  /** Calls that have neither succeeded nor failed. */
  readonly pendingCalls: Set<string>;
  readonly knownHead: Cell<number>;
  readonly storage: LogStorage;
  readonly runner: RaftRunner;
};

/** Tracks the applied index before the current instant, since simultaneous events have no order. */
class AppliedIndexTracker {
  readonly #queue: RunnerContext["queue"];
  readonly #state: AppliedState;
  #changedAtMs = -1;
  #indexBefore = 0;

  constructor(queue: RunnerContext["queue"], state: AppliedState) {
    this.#queue = queue;
    this.#state = state;
  }

  get before(): number {
    return this.#queue.now > this.#changedAtMs ? this.#state.index : this.#indexBefore;
  }

  /** Must be called before the state changes. */
  advance(): void {
    this.#indexBefore = this.before;
    this.#changedAtMs = this.#queue.now;
  }
}

/** A host and its disk, which outlive its processes. */
export class RunnerHost {
  readonly id: NodeId;
  readonly disk: LogDisk;
  instance: RunnerInstance | undefined;
  process: SimProcess;
  starts = 0;
  readonly #maxWriteMs: number;
  #status: "down" | "running" | "stopping" = "down";
  readonly #context: RunnerContext;
  readonly #others: () => readonly NodeId[];
  readonly #sent: SentEntries;
  readonly #clockRate: number;

  constructor(
    context: RunnerContext,
    options: {
      readonly name: string;
      readonly clockRate: number;
      readonly others: () => readonly NodeId[];
      readonly sent: SentEntries;
      readonly maxWriteMs: number;
    },
  ) {
    const { queue, random, swarm } = context;
    const { store, segmentBytes } = swarm;
    const { maxWriteMs } = options;
    this.id = nodeId(options.name);
    this.#context = context;
    this.#others = options.others;
    this.#sent = options.sent;
    this.#clockRate = options.clockRate;
    this.#maxWriteMs = maxWriteMs;
    this.disk = new LogDisk({ queue, random, store, segmentBytes, maxWriteMs });
    this.process = this.#newProcess();
  }

  get isDown(): boolean {
    return this.#status === "down";
  }

  /** The instance that clients can reach: running and not paused. */
  get active(): RunnerInstance | undefined {
    return this.#status === "running" && !this.process.isPaused ? this.instance : undefined;
  }

  get isLeader(): boolean {
    return this.active?.runner.status.get().leader === this.id;
  }

  start({ isFirst }: { readonly isFirst: boolean }): void {
    if (!this.isDown) return;
    this.#context.trace(() => `${this.id} STARTS`);
    this.process = this.#newProcess();
    this.#status = "running";
    this.starts += 1;
    this.#context.markPendingWork();
    const { process } = this;
    this.#startRunner(process, isFirst).then(
      (instance) => {
        if (this.process === process && process.isUp) this.instance = instance;
      },
      (error: unknown) => {
        if (process.isUp)
          this.#context.reportViolation(`${this.id} failed to start: ${messageOf(error)}`);
      },
    );
  }

  /** Kills the process, or powers off the host. */
  crash({ losesPower }: { readonly losesPower: boolean }): void {
    if (this.isDown) return;
    this.#context.trace(() => `${this.id} CRASHES${losesPower ? " (power loss)" : ""}`);
    this.process.isUp = false;
    this.#context.links.leave(this.process, losesPower);
    this.disk.crash({ losesPower });
    this.instance = undefined;
    this.#status = "down";
  }

  /** Shuts down gracefully, finishing writes and closing the log. */
  stop(): void {
    const { instance, process } = this;
    if (this.#status !== "running" || instance === undefined) return;
    this.#context.trace(() => `${this.id} STOPS`);
    this.#status = "stopping";
    const close = async () => {
      await instance.runner[Symbol.asyncDispose]();
      await instance.storage[Symbol.asyncDispose]();
      if (!process.isUp) return;
      this.#context.trace(() => `${this.id} has stopped`);
      // All calls that the shutdown rejects settle before the next event.
      this.#context.queue.after(0, () => {
        const [pending] = instance.pendingCalls;
        if (pending !== undefined)
          this.#context.reportViolation(`${this.id} stopped without settling ${pending}`);
      });
      process.isUp = false;
      this.#context.links.leave(process, false);
      this.instance = undefined;
      this.#status = "down";
    };
    process.dispatch(() => {
      close().catch((error: unknown) =>
        this.#context.reportViolation(`${this.id} failed to stop: ${messageOf(error)}`),
      );
    });
  }

  slowDown(maxWriteMs: number = this.#maxWriteMs): void {
    this.disk.maxWriteMs = maxWriteMs;
  }

  pause(): void {
    this.#context.trace(() => `${this.id} PAUSES`);
    this.process.isPaused = true;
  }

  resume(): void {
    if (!this.process.isPaused) return;
    this.#context.trace(() => `${this.id} RESUMES`);
    this.process.resume();
  }

  async #startRunner(process: SimProcess, isFirst: boolean): Promise<RunnerInstance> {
    const { id: self } = this;
    const context = this.#context;
    const { links, swarm, random, queue } = context;
    const { proposalTimeoutMs, feedLimits, timing, snapshots } = swarm;
    const storage = await this.disk.open(process);
    const state = new AppliedState(swarm.snapshotBytes);
    const { commitIndex } = storage.hardState();
    const tracker = new AppliedIndexTracker(queue, state);
    const knownHead = new Cell(0);
    const network = links.join(process, () => true);
    const transport = links.transport(process, network);
    const sent = this.#sent;
    const runner: RaftRunner = await startRaft({
      self,
      storage: withStorageChecks({
        context,
        self,
        disk: this.disk,
        storage,
        appliedIndex: () => this.instance?.runner.status.get().appliedIndex,
      }),
      stateMachine: this.#stateMachine(state, storage, () => tracker.advance()),
      transport: withTransportChecks({ context, self, durable: storage, sent, transport }),
      clock: process.clock,
      random,
      logger: this.#logger(),
      timing,
      bootstrap: isFirst,
      extraSources: this.#others,
      knownHead,
      snapshots,
      ...(proposalTimeoutMs === undefined ? {} : { proposalTimeoutMs }),
      ...(feedLimits === undefined ? {} : { feedLimits }),
      onFatal: (error) => {
        if (process.isUp)
          context.reportViolation(`${self} had a fatal Raft error: ${messageOf(error)}`);
      },
      nextTurn: (run) => queue.after(0, () => process.dispatch(run)),
    });
    const { appliedIndex } = runner.status.get();
    if (appliedIndex < commitIndex) {
      context.reportViolation(`${self} starts with ${appliedIndex} of ${commitIndex} applied`);
    }
    this.#watch(runner);
    const appliedBefore = () => tracker.before;
    return { process, state, appliedBefore, pendingCalls: new Set(), knownHead, storage, runner };
  }

  #watch({ status }: RaftRunner): void {
    const { checker, trace } = this.#context;
    let old = status.get();
    const check = () => {
      const now = status.get();
      checker.checkStatus(this.id, old, now);
      old = now;
      trace(() => {
        const { leader, term, commitIndex, voters, votersOutgoing } = now;
        const outgoing = votersOutgoing.length === 0 ? "" : ` (and ${votersOutgoing.join(",")})`;
        return `${this.id} follows ${leader ?? "no leader"} in term ${term}, commit ${commitIndex}, voters ${voters.join(",")}${outgoing}`;
      });
    };
    status.subscribe(check);
    check();
  }

  /** Creates a state machine that checks that it applies only durable entries, in order. */
  #stateMachine(state: AppliedState, log: LogStorage, onChange: () => void): RaftStateMachine {
    const { checker, reportViolation, trace } = this.#context;
    return {
      apply: ({ index, data }) => {
        if (log.lastIndex() < index) {
          reportViolation(
            `${this.id} applies ${index}, and ${log.lastIndex()} is the last one on disk`,
          );
        }
        if (index <= state.index)
          reportViolation(`${this.id} applies ${index} after ${state.index}`);
        onChange();
        state.write(index, data);
        checker.checkApplied(this.id, state, data);
      },
      snapshot: () => state.encode(),
      restore: (bytes, index) => {
        const newest = log.snapshotMeta()?.index ?? 0;
        if (newest < index) {
          reportViolation(`${this.id} restores ${index}, and its newest snapshot is at ${newest}`);
        }
        if (index < state.index)
          reportViolation(`${this.id} restores ${index} after ${state.index}`);
        onChange();
        state.restore(bytes, index);
        trace(() => `${this.id} restores ${state.count} writes at ${index}`);
      },
      check: (bytes) => new AppliedState(0).restore(bytes, 0),
    };
  }

  /** Creates a logger that writes to the trace. */
  #logger(): Logger {
    const line = (fields: Readonly<Record<string, unknown>>, message: string) =>
      this.#context.trace(() => `${this.id} logs: ${message} ${JSON.stringify(fields)}`);
    const logger: Logger = {
      debug: () => undefined,
      info: line,
      warn: line,
      error: line,
      child: () => logger,
    };
    return logger;
  }

  #newProcess(): SimProcess {
    const { queue } = this.#context;
    const onWake = () => this.#context.markPendingWork();
    return new SimProcess(this.id, { queue, clockRate: this.#clockRate, onWake });
  }
}
