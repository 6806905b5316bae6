// Keeps a node's saved logs within their limits.

import type { ContainerLogLine } from "../../../agent/runtime/index.ts";
import type { ExpiryClock } from "../../../lib/expiry-clock.ts";
import type { Abortable } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { formatBytes } from "../../../lib/units.ts";
import type { NodeContext } from "../../../node/context.ts";
import { isSameNamespace } from "./namespace-identity.ts";
import { chargedBytes, pickEviction, retention } from "./retention.ts";
import type { SavedLog, SavedLogStorage, StoredLog } from "./saved-log.ts";

type Deps = Pick<NodeContext, "state"> & { readonly expiryClock: ExpiryClock };

export class SavedLogStore {
  readonly #deps: Deps;
  readonly #storage: SavedLogStorage;
  /** One change at a time, so that no two count on the same free space. */
  readonly #changes = new Semaphore(1);
  #loaded: Promise<Map<string, StoredLog>> | undefined;

  constructor(deps: Deps, storage: SavedLogStorage) {
    this.#deps = deps;
    this.#storage = storage;
  }

  async list(): Promise<readonly StoredLog[]> {
    return [...(await this.#load()).values()];
  }

  async read(containerId: string): Promise<readonly ContainerLogLine[]> {
    return await this.#storage.read(containerId);
  }

  /** @throws Error if the disk is too full, even without the other logs. */
  async add(log: SavedLog, lines: readonly ContainerLogLine[], options: Abortable): Promise<void> {
    using _permit = await this.#changes.acquire(options);
    const logs = await this.#load();
    await this.#evict(retention.maxBytesPerLog, options);
    if (!(await this.#hasFreeSpace(retention.maxBytesPerLog))) {
      throw new Error(
        `The data directory has less than ${formatBytes(retention.reservedBytes)} free. Free some space.`,
      );
    }
    logs.set(log.containerId, await this.#storage.write(log, lines));
  }

  /** Deletes the logs that have expired, have lost their namespace, or take space that is needed. */
  async prune(options: Abortable): Promise<void> {
    using _permit = await this.#changes.acquire(options);
    for (const log of await this.list()) {
      options.signal.throwIfAborted();
      const state = this.#deps.state.get();
      const isExpired = this.#deps.expiryClock.now() - log.removedAtMs > retention.maxAgeMs;
      // A node that replays the Raft log passes through states from before the namespace.
      const isCaughtUp = state.index >= log.removedAtIndex;
      const isOrphaned = isCaughtUp && !isSameNamespace(state, log.namespace);
      if (isExpired || isOrphaned) await this.#delete(log);
    }
    await this.#evict(0, options);
  }

  async #evict(neededBytes: number, { signal }: Abortable): Promise<void> {
    for (let logs = await this.list(); logs.length > 0; logs = await this.list()) {
      signal.throwIfAborted();
      const isWithinLimit = chargedBytes(logs) + neededBytes <= retention.maxTotalBytes;
      if (isWithinLimit && (await this.#hasFreeSpace(neededBytes))) return;
      const victim = pickEviction(logs);
      if (victim !== undefined) await this.#delete(victim);
    }
  }

  async #hasFreeSpace(neededBytes: number): Promise<boolean> {
    return (await this.#storage.freeBytes()) >= retention.reservedBytes + neededBytes;
  }

  async #delete({ containerId }: SavedLog): Promise<void> {
    await this.#storage.delete(containerId);
    (await this.#load()).delete(containerId);
  }

  /** The logs by container id. A failed load is retried by the next call. */
  #load(): Promise<Map<string, StoredLog>> {
    this.#loaded ??= this.#storage.load().then(
      (logs) => new Map(logs.map((log) => [log.containerId, log])),
      (error: unknown) => {
        this.#loaded = undefined;
        throw error;
      },
    );
    return this.#loaded;
  }
}
