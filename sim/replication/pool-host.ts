// What a host of the replication simulation has beyond one of the storage simulation.

import type { WatchdogClient } from "../../src/node/fencing/watchdog.ts";
import { MemoryPoolStore } from "../../test/features/replication/memory-pool.ts";
import { never, type SimProcess } from "../gossip/process.ts";
import type { StorageContext } from "../storage/context.ts";
import type { Attachment, StorageEngine } from "../storage/engine.ts";
import { startHostWatchdog } from "../storage/host-watchdog.ts";

export type EngineHost = { readonly name: string; readonly engine: StorageEngine };

/** A host's pools, the contents of its plain volumes, and its watchdog. */
export class PoolHost {
  readonly store: MemoryPoolStore;
  /** Its pools refuse all changes by the daemon, as when the disk is full. */
  isFailing = false;
  readonly #context: StorageContext;
  readonly #host: EngineHost;
  #boot: { readonly process: SimProcess; readonly watchdog: WatchdogClient } | undefined;

  constructor(context: StorageContext, host: EngineHost) {
    this.#context = context;
    this.#host = host;
    this.store = new MemoryPoolStore(host.name);
    host.engine.hasOtherPath = (path) => this.#readPool(path) !== undefined;
    host.engine.copyOtherPath = (from, to) => {
      this.store.directories.set(to, [...(this.#readPool(from) ?? [])]);
    };
  }

  get isOff(): boolean {
    return this.#boot === undefined;
  }

  /** Hands the pools to a new daemon. Each change takes time, so a crash can fall between any two. */
  connect(daemon: SimProcess): MemoryPoolStore {
    const context = this.#context;
    this.store.beforeChange = async (method, options) => {
      if (!daemon.isUp) await never();
      await daemon.clock.sleep(context.pickOne([1, 1, 20, 400]), options);
      if (this.isFailing) throw new Error("The disk reports an error.");
      context.trace.line(() => `${this.#host.name} pool: ${method}`);
    };
    return this.store;
  }

  ensureWatchdog(): WatchdogClient {
    this.#boot ??= startHostWatchdog(this.#context, this.#host);
    return this.#boot.watchdog;
  }

  powerOff(): void {
    if (this.#boot) this.#boot.process.isUp = false;
    this.#boot = undefined;
    for (const pool of this.store.pools.values()) pool.isBroken = false;
  }

  /** What a container finds in a mount. */
  read(attachment: Attachment): readonly string[] {
    const path = pathOf(attachment);
    return this.#readPool(path) ?? this.store.directories.get(path) ?? [];
  }

  /** False if the write fails. */
  write(attachment: Attachment, value: string): boolean {
    const path = pathOf(attachment);
    const { pool, volume } = this.#locate(path);
    if (pool?.isBroken) return false;
    if (pool?.read(volume)) pool.write(volume, value);
    else this.store.directories.set(path, [...this.read(attachment), value]);
    return true;
  }

  #readPool(path: string) {
    const { pool, volume } = this.#locate(path);
    return pool?.read(volume);
  }

  #locate(path: string) {
    const [, group = "", , volume = ""] = path.split("/");
    return { pool: this.store.pools.get(group), volume };
  }
}

function pathOf({ mount, directory }: Attachment): string {
  return mount.driver?.options["device"] ?? directory.volume?.mountpoint ?? "";
}
