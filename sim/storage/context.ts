// The state shared by all parts of one storage simulation run.

import {
  assert,
  type NodeId,
  type Random,
  randomBelow,
  seededRandom,
} from "../../src/lib/index.ts";
import { SimProcess } from "../gossip/process.ts";
import { Trace } from "../raft/trace.ts";
import { VirtualTime } from "../virtual-time.ts";

export type StorageRunOptions = {
  readonly seed: number;
  readonly print?: ((line: string) => void) | undefined;
};

/** The longest delay of a log entry, a report or a proposal between connected nodes. */
export const maxDelayMs = 2_000;

/** The time, randomness, trace and counters of one run. */
export class StorageContext {
  readonly time: VirtualTime;
  readonly random: Random;
  readonly trace: Trace;
  readonly counts: Record<string, number> = {};
  readonly #slowRate: number;
  #serial = 0;

  constructor({ seed, print }: StorageRunOptions, time = new VirtualTime()) {
    this.time = time;
    this.random = seededRandom(seed);
    this.trace = new Trace({ now: () => this.now, ...(print && { print }) });
    this.#slowRate = this.pickOne([0, 0.1, 0.5]);
  }

  get now(): number {
    return this.time.queue.now;
  }

  /** A number that is unique in the run, for inodes, writes and names. */
  serial(): number {
    this.#serial += 1;
    return this.#serial;
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  chance(rate: number): boolean {
    return this.random.next() < rate;
  }

  pick<Value>(values: readonly Value[]): Value | undefined {
    return values[randomBelow(this.random, values.length)];
  }

  pickOne<const Value>(values: readonly Value[]): Value {
    const value = this.pick(values);
    assert(value !== undefined, "there is something to choose from");
    return value;
  }

  delayMs(): number {
    return 1 + randomBelow(this.random, this.chance(this.#slowRate) ? maxDelayMs : 20);
  }

  after(ms: number, run: () => void): void {
    this.time.queue.after(ms, () => {
      this.time.markPendingWork();
      run();
    });
  }

  advance(ms: number): Promise<void> {
    return this.time.advanceTo(this.now + ms);
  }

  newProcess(id: NodeId): SimProcess {
    return new SimProcess(id, {
      queue: this.time.queue,
      clockRate: 1,
      onWake: () => this.time.markPendingWork(),
    });
  }
}
