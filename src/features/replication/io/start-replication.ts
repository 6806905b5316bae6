// Loads replication once a volume asks for a pool, or if this node has pools.

import { readdir } from "node:fs/promises";
import {
  type Abortable,
  abortOnDispose,
  Cell,
  type ReadableCell,
  raceAbort,
  whenCell,
} from "../../../lib/index.ts";
import { lazy } from "../../../lib/lazy.ts";
import type { ReplicationReport } from "../../../model/state/replication/replication-report.ts";
import type { NodeContext } from "../../../node/context.ts";
import { poolsPath } from "../../../node/paths.ts";
import type { ReplicationHost } from "../host.ts";
import type { LocalPools } from "../local-pools.ts";
import type { PoolStore } from "../pool.ts";
import { usesPools } from "../uses-pools.ts";

type LoadHost = () => Promise<ReplicationHost>;

export type Replication = {
  readonly pools: LocalPools;
  readonly report: ReadableCell<ReplicationReport | undefined>;
  /** The daemon's one store. Opening it starts nothing. */
  readonly openStore: () => Promise<PoolStore>;
  /** Supplies the host, which needs the agent, whose hooks in turn need `pools`. Calls wait for it. */
  readonly attach: (loadHost: LoadHost) => void;
};

export function startReplication(context: NodeContext): Replication {
  const { state, settings, runtime, clock } = context;
  const resources = context.resources.use(new AsyncDisposableStack());
  const signal = abortOnDispose(context.resources);
  const report = new Cell<ReplicationReport | undefined>(undefined);
  const attached = Promise.withResolvers<LoadHost>();
  const openStore = lazy(async () => {
    const { createPoolStore } = await import("./btrfs/pool-store.ts");
    return createPoolStore(settings, { clock, engine: runtime.volumes });
  });
  const load = lazy(async () => {
    const loadHost = await raceAbort(attached.promise, signal);
    const { runReplication } = await import("./run-replication.ts");
    const [host, store] = await Promise.all([loadHost(), openStore()]);
    signal.throwIfAborted();
    const replicator = runReplication({ ...context, resources, host }, store);
    resources.defer(replicator.report.subscribe(() => report.set(replicator.report.get())));
    return replicator;
  });

  async function mayHavePools(): Promise<boolean> {
    const names = await readdir(poolsPath(settings.dataDirectory)).catch(() => []);
    return names.length > 0 || settings.poolDirectory !== undefined;
  }

  async function loadWhenNeeded(): Promise<void> {
    if (!(await mayHavePools())) await whenCell(state, usesPools, { signal });
    await load();
  }

  loadWhenNeeded().catch((error: unknown) => signal.aborted || context.onFatal(error));
  const pools = deferPools((options) => raceAbort(load(), options.signal));
  return {
    pools: {
      ...pools,
      listOrphans: async (options) => ((await mayHavePools()) ? pools.listOrphans(options) : []),
    },
    report,
    openStore,
    attach: attached.resolve,
  };
}

export function deferPools(load: (options: Abortable) => Promise<LocalPools>): LocalPools {
  return {
    accessVolume: async (volume, options) => (await load(options)).accessVolume(volume, options),
    findDamage: async (id, options) => (await load(options)).findDamage(id, options),
    findLive: async (id, options) => (await load(options)).findLive(id, options),
    reserve: async (id, bytes, options) => (await load(options)).reserve(id, bytes, options),
    listSnapshots: async (id, options) => (await load(options)).listSnapshots(id, options),
    takeSnapshot: async (id, options) => (await load(options)).takeSnapshot(id, options),
    deleteSnapshot: async (id, name, options) =>
      (await load(options)).deleteSnapshot(id, name, options),
    pinSnapshot: async (id, name, options) => (await load(options)).pinSnapshot(id, name, options),
    listOrphans: async (options) => (await load(options)).listOrphans(options),
    removeOrphan: async (id, options) => (await load(options)).removeOrphan(id, options),
  };
}
