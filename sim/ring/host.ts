// A simulated host that can start, crash, pause and lose power.

import { type NodeId, nodeId } from "../../src/lib/index.ts";
import { maxClusterVersion } from "../../src/model/state/index.ts";
import type { WatchdogClient } from "../../src/node/fencing/watchdog.ts";
import { Machine } from "../gossip/machine.ts";
import { MemoryDisk } from "../memory-disk.ts";
import type { RingContext } from "./context.ts";
import { clusterId, type Daemon, startDaemon } from "./daemon.ts";
import { noTrouble, SimEngine } from "./engine.ts";
import { SimProxy } from "./sim-proxy.ts";
import { startSimWatchdog } from "./sim-watchdog.ts";

export type HostOptions = {
  readonly name: string;
  readonly cpuMillis: number;
  readonly clockRate: number;
  readonly wallErrorMs: number;
  /** The fraction of draining tasks that have a request in flight. */
  readonly busyRate: number;
  readonly onDaemon: (host: Host, daemon: Daemon) => void;
};

/** A host across restarts. Its disk, engine and proxy outlive the daemon. */
export class Host {
  readonly id: NodeId;
  readonly disk: MemoryDisk;
  readonly engine: SimEngine;
  proxy: SimProxy;
  watchdog: WatchdogClient;
  machine: Machine;
  daemon: Daemon | undefined;
  state: "running" | "crashed" | "powered_off" = "crashed";
  /** The time of the last fault of any kind. */
  disturbedAtMs = 0;
  /** The time of the last fault in its daemon or engine. */
  hinderedAtMs = 0;
  startedAtMs = 0;
  wallErrorMs = 0;
  /** The highest cluster version that the installed release reports. */
  rules = maxClusterVersion;
  readonly #context: RingContext;
  readonly #options: HostOptions;
  #onEnd: (() => void)[] = [];

  constructor(context: RingContext, options: HostOptions) {
    const { queue, random } = context;
    this.id = nodeId(options.name);
    this.#context = context;
    this.#options = options;
    this.wallErrorMs = options.wallErrorMs;
    this.disk = new MemoryDisk(random);
    this.machine = this.#newMachine();
    this.engine = new SimEngine({
      nodeId: this.id,
      clusterId,
      cpuMillis: options.cpuMillis,
      queue,
      random,
      host: this.#newMachine(),
    });
    this.proxy = this.#newProxy();
    this.watchdog = startSimWatchdog(this.engine);
  }

  /** Whether tasks can run here: the daemon is up and the engine has not failed permanently. */
  get isFit(): boolean {
    return this.state === "running" && !this.engine.isGone;
  }

  /** Whether the daemon is running and not paused. */
  get isAwake(): boolean {
    return this.daemon !== undefined && !this.machine.isPaused;
  }

  start(how: { readonly isFirst: boolean; readonly seeds: readonly NodeId[] }): void {
    if (this.state === "running") return;
    const { note, queue } = this.#context;
    note(() => `${this.id} STARTS`);
    if (this.state === "powered_off") {
      this.engine.reboot(this.#newMachine());
      this.proxy = this.#newProxy();
      this.watchdog = startSimWatchdog(this.engine);
    }
    this.machine = this.#newMachine();
    this.state = "running";
    this.startedAtMs = queue.now;
    this.hinder();
    const { machine } = this;
    this.#context.stir();
    startDaemon(this.#context, this, how).then(
      (daemon) => {
        if (this.machine !== machine || !machine.isUp) return;
        this.daemon = daemon;
        this.#options.onDaemon(this, daemon);
      },
      (error: unknown) => this.#context.violated(`${this.id} failed to start: ${String(error)}`),
    );
  }

  /** Crashes the daemon, or cuts the power of the whole host. */
  crash({ losesPower }: { readonly losesPower: boolean }): void {
    if (this.state !== "running") return;
    this.#context.note(() => `${this.id} CRASHES${losesPower ? " and loses power" : ""}`);
    this.hinder();
    this.machine.isUp = false;
    this.#context.links.leave(this.machine, losesPower);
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
    this.#context.note(() => `${this.id} PAUSES`);
    this.hinder();
    this.machine.isPaused = true;
  }

  goOn(): void {
    if (!this.machine.isPaused) return;
    this.#context.note(() => `${this.id} RESUMES`);
    this.hinder();
    this.machine.goOn();
  }

  jump(errorMs: number): void {
    this.wallErrorMs = errorMs;
    this.machine.wallErrorMs = errorMs;
    this.engine.host.wallErrorMs = errorMs;
  }

  disturb(): void {
    this.disturbedAtMs = this.#context.queue.now;
  }

  /** Records a fault in the daemon or engine, which impairs control over the containers. */
  hinder(): void {
    this.disturb();
    this.hinderedAtMs = this.disturbedAtMs;
  }

  /**
   * How long the daemon and engine have been healthy, regardless of the network. 0 while they are
   * not.
   */
  get unhinderedMs(): number {
    const { engine, isAwake } = this;
    if (!isAwake || !engine.memory.isReachable || engine.trouble !== noTrouble) return 0;
    return this.#context.queue.now - this.hinderedAtMs;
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

  #newMachine(): Machine {
    const { queue } = this.#context;
    const { clockRate } = this.#options;
    const onStir = () => this.#context.stir();
    const machine = new Machine(nodeId(this.#options.name), { queue, clockRate, onStir });
    machine.wallErrorMs = this.wallErrorMs;
    return machine;
  }

  #newProxy(): SimProxy {
    const { queue, random } = this.#context;
    return new SimProxy({ random, now: () => queue.now, busyRate: this.#options.busyRate });
  }
}
