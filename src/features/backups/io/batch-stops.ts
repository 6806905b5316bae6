// Keeps tasks stopped while their volumes are backed up.

import type { Abortable } from "../../../lib/index.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { listStorePeers } from "../../../model/state/volumes/store-members.ts";
import { scopeOf } from "../../volumes/io/databases/live-data.ts";
import { backupPurpose } from "../../volumes/io/volume-locks.ts";
import type { Batch } from "../batches.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";
import { deferMaintenance } from "./lock-repository.ts";

/** The members of a store stop in turn, so they cannot wait for each other. */
export function stopsInTurn(state: ClusterState, { members }: Batch): boolean {
  const users = members.flatMap(({ location }) => location.users);
  return users.some((user) => listStorePeers(state, user).length > 0);
}

export class BatchStops implements AsyncDisposable {
  /** Disposing one lets its tasks start. Its signal aborts if the cluster revokes its lock. */
  readonly byBatch = new Map<Batch, AsyncDisposable & Abortable>();
  readonly #deps: BackupDeps;
  readonly #held = new AsyncDisposableStack();
  #hasDeferred = false;

  constructor(deps: BackupDeps) {
    this.#deps = deps;
  }

  /** `all` are the batches that may follow. One lock defers the maintenance of their repositories. */
  async stop(batch: Batch, all: readonly Batch[], { signal, report }: Reporting): Promise<void> {
    const deps = this.#deps;
    const addresses = all.flatMap(({ members }) => members.map(({ spec }) => spec.repository));
    if (!this.#hasDeferred) this.#held.use(await deferMaintenance(deps, addresses, { signal }));
    this.#hasDeferred = true;
    const volumes = batch.members.map(({ volume }) => volume);
    await using stop = new AsyncDisposableStack();
    const scope = { ...scopeOf(deps, volumes), purpose: backupPurpose };
    const lock = stop.use(await deps.locks.acquire(scope, { signal }));
    report({ step: "stopping", volume: volumes[0] ?? "", services: lock.services });
    await lock.waitUntilStopped();
    this.byBatch.set(batch, Object.assign(this.#held.use(stop.move()), { signal: lock.signal }));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#held.disposeAsync();
  }
}
