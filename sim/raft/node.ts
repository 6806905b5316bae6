// A node in the Raft simulation, which can crash, restart and pause.

import type { NodeId } from "../../src/lib/index.ts";
import type { SaveBatch } from "../../src/raft/log-storage.ts";
import type { Outgoing } from "../../src/raft/message.ts";
import type { RaftSimContext } from "./context.ts";
import { FileStore } from "./file-store.ts";
import { type AfterDelay, MemoryStore } from "./memory-store.ts";
import { RaftProcess } from "./process.ts";
import type { SimStore } from "./store.ts";

export type RaftSimNodeOptions = {
  readonly id: NodeId;
  readonly number: number;
  readonly context: RaftSimContext;
  readonly send: (from: RaftSimNode, outgoing: Outgoing) => void;
  /** The bootstrap entry, for an initial member. */
  readonly first: SaveBatch | undefined;
  readonly isDiskSlow: boolean;
};

/** Has a disk, its own clock and at most one process. */
export class RaftSimNode {
  readonly id: NodeId;
  readonly number: number;
  readonly #options: RaftSimNodeOptions;
  readonly #context: RaftSimContext;
  readonly #store: SimStore;
  readonly #tickLength: number;
  #process: RaftProcess | undefined;
  #isPowered = false;
  #isPaused = false;
  #generation = 0;
  #backlog: (() => void)[] = [];
  downSince = 0;

  constructor(options: RaftSimNodeOptions) {
    const { id, number, context } = options;
    const { swarm, random } = context;
    this.id = id;
    this.number = number;
    this.#options = options;
    this.#context = context;
    const afterDelay: AfterDelay = (run) => this.#afterDisk(run);
    this.#store =
      swarm.store === "file" || context.bug?.disk !== undefined
        ? new FileStore(context, afterDelay)
        : new MemoryStore(context, afterDelay);
    this.#tickLength = 1 + swarm.clockSkew * (2 * random.next() - 1);
    this.#scheduleTick();
  }

  /** Whether the process exists and is not paused. */
  get isRunning(): boolean {
    return this.#process !== undefined && !this.#isPaused;
  }

  /** Whether the process exists, even if paused. */
  get isUp(): boolean {
    return this.#process !== undefined;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  get process(): RaftProcess | undefined {
    return this.#process;
  }

  get isLeader(): boolean {
    return this.isRunning && this.#process?.raft.role === "leader";
  }

  start(): void {
    if (this.#isPowered) return;
    this.#isPowered = true;
    const { id, send, first } = this.#options;
    const generation = this.#generation;
    const context = this.#context;
    const store = this.#store;
    store.open(first, (opened) => {
      if (generation !== this.#generation) return;
      const sendOne = (outgoing: Outgoing) => send(this, outgoing);
      const options = { self: id, context, store, opened, send: sendOne };
      this.#process = new RaftProcess(options);
      context.trace.line(() => `${id} starts`);
      this.#process.drain();
    });
  }

  crash({ losesPower }: { readonly losesPower: boolean }): void {
    if (!this.#isPowered) return;
    this.#context.trace.line(() => `${this.id} CRASHES${losesPower ? " (power loss)" : ""}`);
    this.#process?.kill();
    this.#process = undefined;
    this.#isPowered = false;
    this.#generation += 1;
    this.downSince = this.#context.queue.now;
    this.#store.crash({ losesPower });
  }

  /** Simulates SIGSTOP. Events are queued and delivered together on resume. */
  pause(): void {
    this.#isPaused = true;
    this.#context.trace.line(() => `${this.id} PAUSES`);
  }

  /** Resumes the process, running `first` before the queued events. */
  resume(first: () => void = () => undefined): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#context.trace.line(() => `${this.id} RESUMES`);
    first();
    const backlog = this.#backlog;
    this.#backlog = [];
    for (const run of backlog) run();
  }

  whenRunning(run: () => void): void {
    if (this.#isPaused) this.#backlog.push(run);
    else run();
  }

  #afterDisk(run: () => void): void {
    const { isFaulty, swarm, queue } = this.#context;
    const slowness = this.#options.isDiskSlow ? swarm.slowDiskFactor : 1;
    const maxDelay = isFaulty ? swarm.maxDiskDelay * slowness : 1;
    queue.after(1 + this.#context.below(maxDelay), () => this.whenRunning(run));
  }

  #scheduleTick(): void {
    const { isFaulty, swarm, queue } = this.#context;
    const late = isFaulty && this.#context.chance(swarm.lateTickRate) ? 2 : 0;
    queue.after(this.#tickLength + late, () => {
      if (this.isRunning) this.#process?.tick();
      this.#scheduleTick();
    });
  }
}
