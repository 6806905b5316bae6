import { type Clock, type TaskId, Wakeup } from "../../lib/index.ts";
import type { TaskNetwork } from "../../model/state/index.ts";
import type { Expectation } from "../expectation.ts";
import type { ContainerHealth } from "../health/health.ts";
import type { SocketLook } from "../health/sockets.ts";
import type { Container } from "../runtime/index.ts";
import { NetworkTurns } from "./network-turns.ts";
import { holderOf } from "./task-network.ts";
import { type NumberedLook, WatchedNetwork } from "./watched-network.ts";

/** Between two reads that no sign has asked for, each of which walks a table of the whole kernel. */
const blindReadMs = 30_000;

type NetworkWatchOptions = {
  readonly lookAtSockets: (() => SocketLook) | undefined;
  readonly expectationOf: (container: Container) => Expectation;
  readonly clock: Clock;
  readonly onChange: () => void;
};

/**
 * Knows where this node's tasks are, and on which ports they listen. The kernel tells nobody of a
 * new listener, so it is asked: for all tasks in one round, and first only for a sign of change.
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

  /** Whether it listens where its predecessor does; undefined where there is none. */
  healthOf(containerId: string): ContainerHealth | undefined {
    const watched = this.#byContainer.get(containerId);
    return watched?.containerId === containerId ? watched.health : undefined;
  }

  /** From now on exactly these are watched. Resolves when the ports of all are known. */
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

  /** Reads the ports of a container's task anew, unless it was just seen with those that were `tried`. */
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

  /** One that comes late, as rounds are far apart, does not put off those after it. */
  #takesBlindRead(isHurried: boolean): boolean {
    const nowMs = this.#options.clock.monotonic();
    const dueAtMs = this.#blindAtMs + blindReadMs;
    if (!isHurried && nowMs < dueAtMs) return false;
    this.#blindAtMs = isHurried ? nowMs : Math.max(dueAtMs, nowMs - blindReadMs);
    return true;
  }

  /** The one whose turn it is to be read whatever its sign says, which may miss a change. */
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
