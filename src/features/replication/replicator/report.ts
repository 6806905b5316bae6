// Builds this node's replication report. Sizes are rounded, so that small changes cause no gossip.

import {
  type Abortable,
  type Cell,
  type Controller,
  messageOf,
  selectChanges,
  startController,
} from "../../../lib/index.ts";
import { sameValue } from "../../../model/state/index.ts";
import {
  maxPoolErrorLength,
  maxPoolsPerNode,
  type PoolStatus,
  type ReplicationReport,
} from "../../../model/state/replication/replication-report.ts";
import { usesPools } from "../uses-pools.ts";
import type { ReplicatorDeps } from "./deps.ts";
import type { GroupWorker } from "./group-worker.ts";
import { findPromotable, refOf } from "./rules.ts";

const intervalMs = { withPools: 1_000, without: 5_000 };
const probeIntervalMs = 5_000;

export function startReporter(
  deps: ReplicatorDeps,
  workers: ReadonlyMap<string, GroupWorker>,
  report: Cell<ReplicationReport | undefined>,
): Controller {
  const { state, store, clock } = deps;
  let support: Omit<ReplicationReport, "pools"> | undefined;
  let probedAtMs = 0;

  async function build(options: Abortable): Promise<ReplicationReport> {
    if (support === undefined || clock.monotonic() - probedAtMs >= probeIntervalMs) {
      const { unsupported, freeBytes } = await store
        .probe(options)
        .catch((error: unknown) => ({ unsupported: messageOf(error), freeBytes: 0 }));
      support = { unsupported: truncate(unsupported), freeBytes: roundDown(freeBytes) };
      probedAtMs = clock.monotonic();
    }
    const pools = await Promise.all(workers.values().map((each) => describePool(each, options)));
    return {
      ...support,
      pools: pools.filter((each) => each !== undefined).slice(0, maxPoolsPerNode),
    };
  }

  return startController({
    ...deps,
    watch: [selectChanges(state, (each) => [each.volumeGroups ?? usesPools(each)])],
    resyncMs: () => (workers.size > 0 ? intervalMs.withPools : intervalMs.without),
    retryMaxMs: 5_000,
    failureMessage: "reporting the pools failed",
    reconcile: async (options) => {
      const next = usesPools(state.get()) ? await build(options) : undefined;
      options.signal.throwIfAborted();
      if (!sameValue(next, report.get())) report.set(next);
    },
  });
}

async function describePool(
  { copy, primary, failure }: GroupWorker,
  options: Abortable,
): Promise<PoolStatus | undefined> {
  const unusable = (error: string) => ({
    group: copy.id,
    sizeBytes: 0,
    usedBytes: 0,
    error: truncate(error),
  });
  try {
    const [pool, group] = [await copy.open(options), copy.group()];
    if (pool === undefined || group === undefined)
      return failure === undefined ? undefined : unusable(failure);
    const { sizeBytes, usedBytes } = await pool.usage(options);
    const newest = findPromotable(pool.snapshots(), group);
    return {
      group: copy.id,
      sizeBytes,
      usedBytes: roundDown(usedBytes),
      newest: newest && refOf(newest),
      diverged: pool.snapshots().filter(({ hold }) => hold === "diverged").length || undefined,
      standbys: primary
        ?.describeStandbys()
        .map((each) => ({ ...each, error: truncate(each.error) })),
      error: truncate(failure),
    };
  } catch (error) {
    return unusable(messageOf(error));
  }
}

function truncate(text: string | undefined): string | undefined {
  return text?.slice(0, maxPoolErrorLength);
}

/** Keeps seven significant bits, which is within 2 %. */
function roundDown(bytes: number): number {
  return bytes - (bytes % 2 ** Math.max(0, Math.floor(Math.log2(bytes)) - 6));
}
