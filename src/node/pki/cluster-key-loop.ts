// Ensures that the cluster key is held by voters and learners, and by no other node.

import {
  type Abortable,
  type Cell,
  type Clock,
  type Logger,
  type NodeId,
  type ReadableCell,
  startController,
} from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import type { RaftStatus } from "../../raft/index.ts";
import type { JoinService } from "../../transport/io/join/join-service.ts";
import type { ClusterKey } from "../../transport/io/pki/cluster-key.ts";

/** A demoted voter keeps the key for this long, in case it is promoted again. */
const retentionMs = 30_000;
const resyncMs = 5_000;
const retryMaxMs = 5_000;
/** A voter that has waited this long for the key raises a warning. */
const warnAfterMs = 30_000;

type ClusterKeyLoopOptions = {
  readonly self: NodeId;
  readonly status: ReadableCell<RaftStatus>;
  readonly clusterKey: Cell<ClusterKey | undefined>;
  readonly joinService: Pick<JoinService, "fetchClusterKey" | "findKeyHolders">;
  /** Must be durable before it returns. */
  readonly save: (key: ClusterKey) => void;
  readonly drop: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type ClusterKeyLoop = AsyncDisposable & {
  warnings(): readonly NodeWarning[];
};

/**
 * Fetches the key when this node becomes a learner or voter. After a demotion, deletes it once a
 * majority of the voters confirm that they hold it.
 */
export function startClusterKeyLoop(options: ClusterKeyLoopOptions): ClusterKeyLoop {
  const { self, status, clusterKey, joinService, clock, logger } = options;
  /** When holding the key stopped matching this node's role. */
  let sinceMs: number | undefined;

  async function reconcile({ signal }: Abortable): Promise<void> {
    const { voters, learners } = status.get();
    const holdsKey = clusterKey.get() !== undefined;
    const shouldHold = voters.includes(self) || learners.includes(self);
    if (shouldHold === holdsKey) {
      sinceMs = undefined;
      return;
    }
    sinceMs ??= clock.monotonic();
    if (shouldHold) {
      const key = await joinService.fetchClusterKey({ signal });
      options.save(key);
      clusterKey.set(key);
      logger.info({}, "cluster key fetched");
      return;
    }
    if (voters.length === 0 || clock.monotonic() - sinceMs < retentionMs) return;
    const holders = await joinService.findKeyHolders(voters, { signal });
    if (holders.length <= voters.length / 2) return;
    // This node may have been promoted again in the meantime.
    if (status.get().voters.includes(self) || status.get().learners.includes(self)) return;
    options.drop();
    clusterKey.set(undefined);
    logger.info({}, "no longer a voter, cluster key deleted");
  }

  const controller = startController({
    watch: [status],
    reconcile,
    resyncMs,
    retryMaxMs,
    failureMessage: "no cluster key yet; will retry",
    failureLevel: "debug",
    clock,
    logger,
  });
  return {
    warnings: () => {
      const { voters } = status.get();
      const isMissing = clusterKey.get() === undefined && voters.includes(self);
      if (!isMissing || sinceMs === undefined) return [];
      if (clock.monotonic() - sinceMs < warnAfterMs) return [];
      return [
        nodeWarning(
          "cluster_key_missing",
          (node = "This node") =>
            `${node} votes, but no other voter gives it the cluster key: it cannot admit nodes or renew certificates`,
          { remedy: "Start a node that was a voter before." },
        ),
      ];
    },
    [Symbol.asyncDispose]: () => controller[Symbol.asyncDispose](),
  };
}
