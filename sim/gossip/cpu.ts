// A model of CPU time: what a process's work costs, and how long that takes on shared cores.

import type { EventQueue } from "../event-queue.ts";

/**
 * The CPU time of each kind of work, in milliseconds. These are estimates for a slow server core.
 * Only their proportions matter, because runs set their limits relative to the idle cost.
 */
const workCostsMs = {
  /** The event loop wakes up. Events that find it busy share one wake-up. */
  wakeups: 0.3,
  /** A frame, request, response or copy of a publication is sent or received. */
  messages: 0.25,
  /** A kilobyte of a request or response is encoded or decoded. */
  kilobytes: 0.1,
  /** One end of a stream is opened and closed, as for each request. */
  streams: 1,
  /** One end of a connection is opened: two handshakes and the identification. */
  connections: 15,
  /** A signature is made or checked. */
  signatures: 0.2,
  /** A report is built or decoded. */
  reports: 0.3,
  /** The daemon's controllers run after a change of the observed state. */
  updates: 1,
  /** A turn of everything else that an idle daemon does. */
  chores: 6,
} as const;

/** Long work passes in slices of this time, since the process's share of the cores may change. */
const sliceMs = 250;

export type Work = keyof typeof workCostsMs;
export type WorkCounts = Record<Work, number>;

export function noWork(): WorkCounts {
  const entries = Object.keys(workCostsMs).map((work) => [work, 0]);
  return Object.fromEntries(entries) as WorkCounts;
}

export function costOf(counts: WorkCounts): number {
  let costMs = 0;
  for (const work of Object.keys(counts) as Work[]) costMs += counts[work] * workCostsMs[work];
  return costMs;
}

/** Cores that all busy processes share equally. */
export class SharedCores {
  /** May be a fraction, as with a cgroup's quota or with other programs on the host. */
  count = Number.POSITIVE_INFINITY;
  busyProcesses = 0;
}

/** The single thread of a process. Events wait in order while it does earlier work. */
export class SimThread {
  /** All work so far. */
  readonly counts = noWork();
  /** The largest share of a core that it gets. */
  limit = 1;
  readonly #queue: EventQueue;
  readonly #cores: SharedCores;
  readonly #waiting: (() => void)[] = [];
  /** Work that was done but has not taken time yet. It delays the next event. */
  #owedMs = 0;
  #isBusy = false;

  constructor(queue: EventQueue, cores: SharedCores) {
    this.#queue = queue;
    this.#cores = cores;
  }

  charge(work: Work, count: number): void {
    this.counts[work] += count;
    this.#owedMs += count * workCostsMs[work];
  }

  enqueue(event: () => void): void {
    this.#waiting.push(event);
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#cores.busyProcesses += 1;
    this.charge("wakeups", 1);
    this.#runNext();
  }

  /** Lets the time for the work so far pass, and then runs the next event. */
  #runNext(): void {
    if (this.#waiting.length === 0) {
      this.#isBusy = false;
      this.#cores.busyProcesses -= 1;
      return;
    }
    const share = Math.min(this.limit, this.#cores.count / this.#cores.busyProcesses);
    const workMs = Math.min(this.#owedMs, sliceMs * share);
    const isLastSlice = workMs === this.#owedMs;
    this.#owedMs -= workMs;
    this.#queue.after(workMs / share, () => {
      if (isLastSlice) this.#waiting.shift()?.();
      this.#runNext();
    });
  }
}
