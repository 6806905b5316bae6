// A simulated host that can start, crash, pause and lose power.

import { type NodeId, nodeId, type Random } from "../../src/lib/index.ts";
import { maxClusterVersion } from "../../src/model/state/index.ts";
import type { WatchdogClient } from "../../src/node/fencing/watchdog.ts";
import { SimProcess } from "../gossip/process.ts";
import { MemoryDisk } from "../memory-disk.ts";
import { startSimWatchdog } from "../watchdog.ts";
import type { SimClusterContext } from "./context.ts";
import {
  clusterId,
  type OpenDiskCheck,
  type SimDaemon,
  type StartKeys,
  type StartStorage,
  startSimDaemon,
} from "./daemon.ts";
import { noEngineFaults, SimEngine } from "./engine.ts";
import { SimProxy } from "./sim-proxy.ts";

export type HostOptions = {
  readonly name: string;
  readonly cpuMillis: number;
  readonly clockRate: number;
  readonly wallErrorMs: number;
  /** The fraction of draining tasks that have a request in flight. */
  readonly busyRate: number;
  /** Draws the delays and faults of the engine and its containers. */
  readonly engineRandom: Random;
  readonly onDaemon: (host: SimHost, daemon: SimDaemon) => void;
};

/** A host across restarts. Its disk, engine and proxy outlive the daemon. */
export class SimHost {
  readonly id: NodeId;
  readonly disk: MemoryDisk;
  readonly engine: SimEngine;
  proxy: SimProxy;
  watchdog: WatchdogClient;
  process: SimProcess;
  daemon: SimDaemon | undefined;
  startStorage: StartStorage | undefined;
  startKeys: StartKeys | undefined;
  openDiskCheck: OpenDiskCheck | undefined;
  /** Its daemon has found the disk stale, and refuses to start again. */
  standsBack = false;
  state: "running" | "crashed" | "powered_off" = "crashed";
  /** The time of the last fault of any kind. */
  disturbedAtMs = 0;
  /** The time of the last fault in its daemon or engine. */
  impairedAtMs = 0;
  startedAtMs = 0;
  wallErrorMs = 0;
  /** The highest cluster version that the installed release reports. */
  maxClusterVersion = maxClusterVersion;
  readonly #context: SimClusterContext;
  readonly #options: HostOptions;
  #onEnd: (() => void)[] = [];

  constructor(context: SimClusterContext, options: HostOptions) {
    const { queue, random } = context;
    this.id = nodeId(options.name);
    this.#context = context;
    this.#options = options;
    this.wallErrorMs = options.wallErrorMs;
    this.disk = new MemoryDisk(random);
    this.process = this.#newProcess();
    this.engine = new SimEngine({
      nodeId: this.id,
      clusterId,
      cpuMillis: options.cpuMillis,
      queue,
      random: options.engineRandom,
      host: this.#newProcess(),
    });
    this.proxy = this.#newProxy();
    this.watchdog = startHostWatchdog(this.engine);
  }

  /** Whether tasks can run here: the daemon is up and the engine has not failed permanently. */
  get canRunTasks(): boolean {
    return this.state === "running" && !this.engine.isGone;
  }

  /** Whether the daemon is running and not paused. */
  get isAwake(): boolean {
    return this.daemon !== undefined && !this.process.isPaused;
  }

  start(options: { readonly isFirst: boolean; readonly seeds: readonly NodeId[] }): void {
    if (this.state === "running" || this.standsBack) return;
    const { trace, queue } = this.#context;
    trace(() => `${this.id} STARTS`);
    if (this.state === "powered_off") {
      this.engine.reboot(this.#newProcess());
      this.proxy = this.#newProxy();
      this.watchdog = startHostWatchdog(this.engine);
    }
    this.process = this.#newProcess();
    this.state = "running";
    this.startedAtMs = queue.now;
    this.impair();
    const { process } = this;
    this.#context.markPendingWork();
    startSimDaemon(this.#context, this, options).then(
      (daemon) => {
        if (this.process !== process || !process.isUp) return;
        this.daemon = daemon;
        this.#options.onDaemon(this, daemon);
      },
      (error: unknown) =>
        this.#context.reportViolation(`${this.id} failed to start: ${String(error)}`),
    );
  }

  /** Crashes the daemon, or cuts the power of the whole host. */
  crash({ losesPower }: { readonly losesPower: boolean }): void {
    if (this.state !== "running") return;
    this.#context.trace(() => `${this.id} CRASHES${losesPower ? " and loses power" : ""}`);
    this.impair();
    this.process.isUp = false;
    this.#context.links.leave(this.process, losesPower);
    for (const end of this.#onEnd.splice(0)) end();
    this.daemon = undefined;
    this.state = losesPower ? "powered_off" : "crashed";
    if (losesPower) {
      this.engine.host.isUp = false;
      // Running containers die. The engine notices when it restarts.
      this.engine.memory.reboot();
    }
  }

  pause(): void {
    this.#context.trace(() => `${this.id} PAUSES`);
    this.impair();
    this.process.isPaused = true;
  }

  resume(): void {
    if (!this.process.isPaused) return;
    this.#context.trace(() => `${this.id} RESUMES`);
    this.impair();
    this.process.resume();
  }

  stepClock(errorMs: number): void {
    this.wallErrorMs = errorMs;
    this.process.wallErrorMs = errorMs;
    this.engine.host.wallErrorMs = errorMs;
  }

  disturb(): void {
    this.disturbedAtMs = this.#context.queue.now;
  }

  /** Records a fault in the daemon or engine, which impairs control over the containers. */
  impair(): void {
    this.disturb();
    this.impairedAtMs = this.disturbedAtMs;
  }

  /**
   * How long the daemon and engine have been healthy, regardless of the network. 0 while they are
   * not.
   */
  get unimpairedMs(): number {
    const { engine, isAwake } = this;
    if (!isAwake || !engine.memory.isReachable || engine.faults !== noEngineFaults) return 0;
    return this.#context.queue.now - this.impairedAtMs;
  }

  /** How long the host has been free of faults. 0 during one. */
  get undisturbedMs(): number {
    const { engine, isAwake } = this;
    if (!isAwake || !engine.memory.isReachable) return 0;
    return this.#context.queue.now - this.disturbedAtMs;
  }

  /** Registers a callback for when the current daemon process ends. */
  onEnd(run: () => void): void {
    this.#onEnd.push(run);
  }

  #newProcess(): SimProcess {
    const { queue } = this.#context;
    const { clockRate } = this.#options;
    const onWake = () => this.#context.markPendingWork();
    const process = new SimProcess(nodeId(this.#options.name), { queue, clockRate, onWake });
    process.wallErrorMs = this.wallErrorMs;
    return process;
  }

  #newProxy(): SimProxy {
    const { queue, random } = this.#context;
    return new SimProxy({ random, now: () => queue.now, busyRate: this.#options.busyRate });
  }
}

/** It does not survive a power loss. */
function startHostWatchdog(engine: SimEngine): WatchdogClient {
  return startSimWatchdog(engine.host.clock, async () => {
    if (!engine.memory.isReachable) throw new Error("the engine is unreachable");
    return engine
      .running()
      .map(({ id, taskId }) => ({ taskId, kill: async () => engine.memory.crash(id, 137) }));
  });
}
