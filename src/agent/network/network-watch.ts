// Tracks the addresses and listening ports of this node's tasks.

import { type Clock, type TaskId, Wakeup } from "../../lib/index.ts";
import type { TaskNetwork } from "../../model/state/index.ts";
import type { Expectation } from "../expectation.ts";
import type { ContainerHealth } from "../health/health.ts";
import type { SocketLook } from "../health/sockets.ts";
import type { Container } from "../runtime/index.ts";
import { NetworkTurns } from "./network-turns.ts";
import { holderOf } from "./task-network.ts";
import { type NumberedLook, WatchedNetwork } from "./watched-network.ts";

/** The interval of reads that no fingerprint change triggered. Each walks a kernel-wide table. */
const blindReadMs = 30_000;

type NetworkWatchOptions = {
  readonly lookAtSockets: (() => SocketLook) | undefined;
  readonly expectationOf: (container: Container) => Expectation;
  readonly clock: Clock;
  readonly onChange: () => void;
};

/**
 * Polls, because the kernel has no notification for new listeners. Each round compares cheap
 * fingerprints first, and reads the socket tables only where they changed.
 */
export class NetworkWatch implements AsyncDisposable {
  readonly #options: NetworkWatchOptions;
  readonly #wakeup = new Wakeup();
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;
  #watched: ReadonlyMap<TaskId, WatchedNetwork> = new Map();
  #byContainer: ReadonlyMap<string, WatchedNetwork> = new Map();
  readonly #turns = new NetworkTurns();
  #looks = 0;
  #sweptAtMs = 0;
  #blindAtMs = 0;

  constructor(options: NetworkWatchOptions) {
    this.#options = options;
    this.#running = this.#run();
  }

  of(taskId: TaskId): TaskNetwork | undefined {
    return this.#watched.get(taskId)?.network;
  }

  /**
   * Reports whether the container listens on its predecessor's ports. Undefined without a
   * predecessor.
   */
  healthOf(containerId: string): ContainerHealth | undefined {
    const watched = this.#byContainer.get(containerId);
    return watched?.containerId === containerId ? watched.health : undefined;
  }

  /** Replaces the set of monitored containers. Resolves when all their ports are known. */
  async watch(containers: readonly Container[]): Promise<void> {
    const { expectationOf, clock } = this.#options;
    const watched = new Map<TaskId, WatchedNetwork>();
    const byContainer = new Map<string, WatchedNetwork>();
    const look = this.#look();
    let isAnyRead = false;
    for (const [taskId, own] of Map.groupBy(containers, (each) => each.taskId)) {
      const holder = holderOf(own);
      if (holder === undefined) continue;
      const known = this.#watched.get(taskId);
      const network = known?.isOf(holder)
        ? known
        : new WatchedNetwork(holder, expectationOf(holder), clock);
      watched.set(taskId, network);
      for (const { id } of own) byContainer.set(id, network);
      if (!network.update(own)) continue;
      await this.#read(network, look);
      isAnyRead = true;
    }
    this.#watched = watched;
    this.#byContainer = byContainer;
    this.#turns.keep([...watched.values()]);
    if (isAnyRead) this.#wakeup.wake();
  }

  /**
   * Reads the ports of a container's task again, unless a recent read already found `probedPorts`.
   */
  async refresh(containerId: string, tried: readonly number[] = []): Promise<void> {
    const watched = this.#byContainer.get(containerId);
    if (watched === undefined || (tried.length > 0 && watched.hasJustShown(tried))) return;
    await this.#read(watched, this.#look());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort();
    this.#wakeup.wake();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      const atMostMs = this.#turns.pauseMs;
      if (atMostMs === Number.POSITIVE_INFINITY) await this.#wakeup.next();
      else await this.#wakeup.wait(clock, { atMostMs, slackMs: atMostMs / 5, signal });
      this.#wakeup.reset();
      if (!signal.aborted) await this.#round();
    }
  }

  async #round(): Promise<void> {
    const { clock, onChange } = this.#options;
    const look = this.#look();
    const isSweep = clock.monotonic() - this.#sweptAtMs >= 0.75 * this.#turns.sweepMs;
    if (isSweep) this.#sweptAtMs = clock.monotonic();
    const young = this.#turns.young();
    const old = isSweep ? this.#turns.takeOld() : [];
    const changed = new Set<WatchedNetwork>();
    for (const each of [...young.filter(({ isDue }) => isDue), ...old]) {
      if (await each.mayHaveChanged(look)) changed.add(each);
    }
    if (isSweep) this.#turns.isQuiet = changed.size === 0;
    const stalest = isSweep && this.#takesBlindRead(young.length > 0) ? this.#stalest() : undefined;
    if (stalest !== undefined) changed.add(stalest);
    let hasNews = false;
    for (const each of changed) if (await this.#read(each, look)) hasNews = true;
    if (hasNews) onChange();
  }

  /** Whether a forced read is due. A late one does not delay those that follow. */
  #takesBlindRead(isHurried: boolean): boolean {
    const nowMs = this.#options.clock.monotonic();
    const dueAtMs = this.#blindAtMs + blindReadMs;
    if (!isHurried && nowMs < dueAtMs) return false;
    this.#blindAtMs = isHurried ? nowMs : Math.max(dueAtMs, nowMs - blindReadMs);
    return true;
  }

  /** Picks the network to read regardless of its fingerprint, which can miss a change. */
  #stalest(): WatchedNetwork | undefined {
    let stalest: WatchedNetwork | undefined;
    for (const each of this.#watched.values()) {
      if (each.owner?.kind !== "network") continue;
      if (stalest === undefined || each.staleness > stalest.staleness) stalest = each;
    }
    return stalest;
  }

  async #read(network: WatchedNetwork, look: NumberedLook): Promise<boolean> {
    const hasNews = await network.read(look);
    this.#turns.review(network);
    return hasNews;
  }

  #look(): NumberedLook {
    this.#looks += 1;
    return { number: this.#looks, sockets: this.#options.lookAtSockets?.() };
  }
}
