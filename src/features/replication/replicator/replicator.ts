// A node's side of replication: one worker for each group in which the node has a role or a pool.

import {
  type Abortable,
  Cell,
  CodedError,
  type NodeId,
  type ReadableCell,
  selectChanges,
  startController,
  withTimeout,
} from "../../../lib/index.ts";
import { nodeName } from "../../../model/state/index.ts";
import { groupsOf } from "../../../model/state/replication/groups.ts";
import type { ReplicationReport } from "../../../model/state/replication/replication-report.ts";
import type { LocalPools } from "../local-pools.ts";
import type { ReplicationPeers, ReplicatorDeps } from "./deps.ts";
import { GroupWorker } from "./group-worker.ts";
import { LocalCopy } from "./local-copy.ts";
import { createPoolAccess } from "./pool-access.ts";
import { startReporter } from "./report.ts";
import { isCandidate, roleOf } from "./rules.ts";
import { createStandby } from "./standby.ts";

export interface Replicator extends LocalPools, AsyncDisposable {
  readonly report: ReadableCell<ReplicationReport | undefined>;
  /** Handles the calls of primaries. */
  readonly standby: ReplicationPeers;
  /** Resolves once a standby has the present data of a group whose primary is this node. */
  flush(group: string, standby: NodeId, options: Abortable): Promise<void>;
}

const barrierTimeoutMs = 5_000;

/** The dependencies are spread into controllers, which must not get the daemon's `signal`. */
function pickDeps(context: ReplicatorDeps): ReplicatorDeps {
  const { self, state, observations, peers, submit, barrier } = context;
  const { store, host, clock, expiryClock, logger } = context;
  const cluster = { self, state, observations, peers, submit, barrier };
  return { ...cluster, store, host, clock, expiryClock, logger };
}

export function startReplicator(context: ReplicatorDeps): Replicator {
  const deps = pickDeps(context);
  const { self, state, store, clock, barrier } = deps;
  const isCurrent = new Cell(false);
  const report = new Cell<ReplicationReport | undefined>(undefined);
  const copies = new Map<string, LocalCopy>();
  const workers = new Map<string, GroupWorker>();
  const copyOf = (id: string) =>
    copies.getOrInsertComputed(id, () => new LocalCopy(deps, id, isCurrent));

  async function requireCurrent({ signal }: Abortable): Promise<void> {
    if (isCurrent.get()) return;
    try {
      await withTimeout(clock, { timeoutMs: barrierTimeoutMs, signal }, (limit) =>
        barrier({ signal: limit }),
      );
    } catch (cause) {
      const name = nodeName(state.get(), self);
      const message = `Node ${name} has not reached the quorum since its daemon started, so its copy of the volume may be outdated. Check that a majority of the voters is up.`;
      throw new CodedError("no_quorum", message, { cause });
    }
    isCurrent.set(true);
  }

  function addWorkers(onDisk: readonly string[]): ReadonlySet<string> {
    const ids = new Set<string>();
    for (const group of groupsOf(state.get()).values()) {
      if (roleOf(group, self) || isCandidate(group, self) || onDisk.includes(group.id))
        ids.add(group.id);
    }
    for (const id of ids) workers.getOrInsertComputed(id, () => new GroupWorker(copyOf(id)));
    return ids;
  }

  async function reconcile(options: Abortable): Promise<void> {
    // A node must take part in operations even if it cannot list its pools.
    addWorkers([]);
    const onDisk = await store.list(options);
    options.signal.throwIfAborted();
    const wanted = addWorkers(onDisk);
    for (const id of copies.keys()) {
      if (!groupsOf(state.get()).has(id) && !onDisk.includes(id) && !workers.has(id))
        copies.delete(id);
    }
    for (const [id, worker] of workers) {
      if (wanted.has(id)) continue;
      workers.delete(id);
      await worker[Symbol.asyncDispose]();
    }
  }

  const loops = [
    startController({
      ...deps,
      retryMaxMs: 1_000,
      failureMessage: "replication waits for the quorum",
      failureLevel: "debug",
      reconcile: requireCurrent,
    }),
    startController({
      ...deps,
      watch: [selectChanges(state, ({ volumeGroups }) => [volumeGroups])],
      resyncMs: 60_000,
      retryMaxMs: 5_000,
      failureMessage: "listing the pools failed",
      reconcile,
    }),
    startReporter(deps, workers, report),
  ];
  return {
    ...createPoolAccess({ state, store, copyOf, requireCurrent }),
    report,
    standby: createStandby(copyOf),
    flush: async (group, standby, options) => await workers.get(group)?.flush(standby, options),
    async [Symbol.asyncDispose]() {
      await Promise.all([...loops, ...workers.values()].map((each) => each[Symbol.asyncDispose]()));
    },
  };
}
