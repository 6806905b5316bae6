// Tracks the addresses and listening ports of this node's tasks.

import { type Clock, type TaskId, Wakeup } from "../../lib/index.ts";
import type { TaskNetwork } from "../../model/state/index.ts";
import type { PortExpectation } from "../expected-ports.ts";
import type { ContainerHealth } from "../health/health.ts";
import type { SocketScanner } from "../health/sockets.ts";
import type { Container } from "../runtime/index.ts";
import { ScanSchedule } from "./scan-schedule.ts";
import { findNetworkHolder } from "./task-network.ts";
import { type NumberedScan, WatchedNetwork } from "./watched-network.ts";

/** The interval of reads that no fingerprint change triggered. Each walks a kernel-wide table. */
const forcedReadIntervalMs = 30_000;

type NetworkMonitorOptions = {
  readonly createSocketScanner: (() => SocketScanner) | undefined;
  readonly findExpectedPorts: (container: Container) => PortExpectation;
  readonly clock: Clock;
  readonly onChange: () => void;
};

/**
 * Polls, because the kernel has no notification for new listeners. Each round compares cheap
 * fingerprints first, and reads the socket tables only where they changed.
 */
export class NetworkMonitor implements AsyncDisposable {
  readonly #options: NetworkMonitorOptions;
  readonly #wakeup = new Wakeup();
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;
  #watched: ReadonlyMap<TaskId, WatchedNetwork> = new Map();
  #byContainer: ReadonlyMap<string, WatchedNetwork> = new Map();
  readonly #schedule = new ScanSchedule();
  #scanCount = 0;
  #sweptAtMs = 0;
  #forcedReadAtMs = 0;

  constructor(options: NetworkMonitorOptions) {
    this.#options = options;
    this.#running = this.#run();
  }

  networkOf(taskId: TaskId): TaskNetwork | undefined {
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
    const { findExpectedPorts, clock } = this.#options;
    const watched = new Map<TaskId, WatchedNetwork>();
    const byContainer = new Map<string, WatchedNetwork>();
    const scan = this.#beginScan();
    let isAnyRead = false;
    for (const [taskId, taskContainers] of Map.groupBy(containers, (each) => each.taskId)) {
      const holder = findNetworkHolder(taskContainers);
      if (holder === undefined) continue;
      const known = this.#watched.get(taskId);
      const network = known?.belongsTo(holder)
        ? known
        : new WatchedNetwork(holder, findExpectedPorts(holder), clock);
      watched.set(taskId, network);
      for (const { id } of taskContainers) byContainer.set(id, network);
      if (!network.update(taskContainers)) continue;
      await this.#read(network, scan);
      isAnyRead = true;
    }
    this.#watched = watched;
    this.#byContainer = byContainer;
    this.#schedule.setNetworks([...watched.values()]);
    if (isAnyRead) this.#wakeup.wake();
  }

  /**
   * Reads the ports of a container's task again, unless a recent read already found `probedPorts`.
   */
  async refresh(containerId: string, probedPorts: readonly number[] = []): Promise<void> {
    const watched = this.#byContainer.get(containerId);
    if (
      watched === undefined ||
      (probedPorts.length > 0 && watched.hasRecentlyListened(probedPorts))
    )
      return;
    await this.#read(watched, this.#beginScan());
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
      const atMostMs = this.#schedule.intervalMs;
      if (atMostMs === Number.POSITIVE_INFINITY) await this.#wakeup.next();
      else await this.#wakeup.wait(clock, { atMostMs, slackMs: atMostMs / 5, signal });
      this.#wakeup.reset();
      if (!signal.aborted) await this.#runRound();
    }
  }

  async #runRound(): Promise<void> {
    const { clock, onChange } = this.#options;
    const scan = this.#beginScan();
    const isSweep = clock.monotonic() - this.#sweptAtMs >= 0.75 * this.#schedule.sweepMs;
    if (isSweep) this.#sweptAtMs = clock.monotonic();
    const young = this.#schedule.listYoung();
    const old = isSweep ? this.#schedule.takeOld() : [];
    const changed = new Set<WatchedNetwork>();
    for (const each of [...young.filter(({ isDue }) => isDue), ...old]) {
      if (await each.mayHaveChanged(scan)) changed.add(each);
    }
    if (isSweep) this.#schedule.isQuiet = changed.size === 0;
    const stalest =
      isSweep && this.#claimForcedRead(young.length > 0) ? this.#findStalest() : undefined;
    if (stalest !== undefined) changed.add(stalest);
    let hasChanged = false;
    for (const each of changed) if (await this.#read(each, scan)) hasChanged = true;
    if (hasChanged) onChange();
  }

  /** Whether a forced read is due. A late one does not delay those that follow. */
  #claimForcedRead(isUrgent: boolean): boolean {
    const nowMs = this.#options.clock.monotonic();
    const dueAtMs = this.#forcedReadAtMs + forcedReadIntervalMs;
    if (!isUrgent && nowMs < dueAtMs) return false;
    this.#forcedReadAtMs = isUrgent ? nowMs : Math.max(dueAtMs, nowMs - forcedReadIntervalMs);
    return true;
  }

  /** Picks the network to read regardless of its fingerprint, which can miss a change. */
  #findStalest(): WatchedNetwork | undefined {
    let stalest: WatchedNetwork | undefined;
    for (const each of this.#watched.values()) {
      if (each.owner?.kind !== "network") continue;
      if (stalest === undefined || each.staleness > stalest.staleness) stalest = each;
    }
    return stalest;
  }

  async #read(network: WatchedNetwork, scan: NumberedScan): Promise<boolean> {
    const hasChanged = await network.read(scan);
    this.#schedule.reschedule(network);
    return hasChanged;
  }

  #beginScan(): NumberedScan {
    this.#scanCount += 1;
    return { number: this.#scanCount, sockets: this.#options.createSocketScanner?.() };
  }
}
