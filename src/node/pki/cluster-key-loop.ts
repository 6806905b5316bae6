// Ensures that the cluster key is held by voters and learners, and by no other node.

import {
  type Abortable,
  type Cell,
  type NodeId,
  type ReadableCell,
  selectChanges,
  startController,
} from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { isRetired, type TrustRoot, trustedRoots } from "../../model/state/keys/keyring.ts";
import type { RaftStatus } from "../../raft/index.ts";
import type { HeldKey } from "../../transport/io/pki/cluster-key.ts";
import type { NodeContext, Trust } from "../context.ts";
import type { KeyExchange } from "./key-exchange.ts";

/** A demoted voter keeps the key for this long, in case it is promoted again. */
const retentionMs = 30_000;
const resyncMs = 5_000;
const retryMaxMs = 5_000;
/** A voter that has waited this long for the key raises a warning. */
const warnAfterMs = 30_000;
const voteCheckTimeoutMs = 2_000;

type ClusterKeyLoopOptions = Pick<NodeContext, "self" | "state" | "clock" | "logger"> & {
  readonly status: ReadableCell<Pick<RaftStatus, "voters" | "learners">>;
  /** The keys on disk. */
  readonly keys: Cell<readonly HeldKey[]>;
  /** The root of a cluster that has never rotated its key. */
  readonly firstRoot: () => TrustRoot;
  readonly exchange: Pick<KeyExchange, "fetch" | "findHolders">;
  /** Replaces the keys on disk. Must be durable before it returns. */
  readonly save: (keys: readonly HeldKey[]) => void;
  /** Resolves once a restart would begin with the current state or a later one. */
  readonly saveState: () => Promise<void>;
};

export type ClusterKeyLoop = AsyncDisposable &
  Pick<Trust, "addKey" | "mayVote"> & {
    warnings(): readonly NodeWarning[];
  };

/**
 * Fetches the keys of all trusted roots while this node is a learner or voter, and deletes retired
 * ones. After a demotion, deletes all once a majority of the voters confirm that they hold them.
 */
export function startClusterKeyLoop(options: ClusterKeyLoopOptions): ClusterKeyLoop {
  const { self, state, status, keys, exchange, clock, logger } = options;
  /** Since when this node has lacked a key that it should hold. */
  let missingSinceMs: number | undefined;
  let demotedSinceMs: number | undefined;

  const shouldHold = () =>
    status.get().voters.includes(self) || status.get().learners.includes(self);

  function store(changed: readonly HeldKey[]): void {
    options.save(changed);
    keys.set(changed);
  }

  function addKey(key: HeldKey): void {
    store([...keys.get().filter(({ generation }) => generation !== key.generation), key]);
  }

  async function reconcile(pass: Abortable): Promise<void> {
    await dropRetired();
    if (shouldHold()) {
      demotedSinceMs = undefined;
      await fetchMissing(pass);
    } else {
      missingSinceMs = undefined;
      await dropAfterDemotion(pass);
    }
  }

  async function dropRetired(): Promise<void> {
    const retired = keys.get().filter(({ generation }) => isRetired(state.get(), generation));
    if (retired.length === 0) return;
    await options.saveState();
    store(keys.get().filter((key) => !retired.includes(key)));
    logger.info(
      { generations: retired.map((key) => key.generation) },
      "retired cluster key deleted",
    );
  }

  /** One key that no node has must not keep this node from getting the others. */
  async function fetchMissing(pass: Abortable): Promise<void> {
    const { keyring } = state.get();
    const roots = keyring ? trustedRoots(keyring) : [options.firstRoot()];
    const held = keys.get().map(({ generation }) => generation);
    const missing = roots.filter(({ generation }) => !held.includes(generation));
    missingSinceMs ??= clock.monotonic();
    const fetches = missing.map(async (root) => {
      addKey(await exchange.fetch(root, pass));
      logger.info({ generation: root.generation }, "cluster key fetched");
    });
    for (const result of await Promise.allSettled(fetches))
      if (result.status === "rejected") throw result.reason;
    missingSinceMs = undefined;
  }

  async function dropAfterDemotion(pass: Abortable): Promise<void> {
    if (keys.get().length === 0) return;
    demotedSinceMs ??= clock.monotonic();
    const { voters } = status.get();
    if (voters.length === 0 || clock.monotonic() - demotedSinceMs < retentionMs) return;
    const holders = await exchange.findHolders(voters, pass);
    if (holders.length <= voters.length / 2) return;
    // This node may have been promoted again in the meantime.
    if (shouldHold()) return;
    store([]);
    logger.info({}, "no longer a voter, cluster key deleted");
  }

  /** Asks only for this node's keys: a leader that has lost one must not block promotions. */
  async function mayVote(nodes: readonly NodeId[], { signal }: Abortable): Promise<boolean> {
    const holders = await exchange.findHolders(nodes, { signal, timeoutMs: voteCheckTimeoutMs });
    return holders.length === nodes.length;
  }

  const controller = startController({
    watch: [status, selectChanges(state, ({ keyring }) => [keyring])],
    reconcile,
    resyncMs,
    retryMaxMs,
    failureMessage: "no cluster key yet; will retry",
    failureLevel: "debug",
    clock,
    logger,
  });
  return {
    addKey,
    mayVote,
    warnings: () => {
      if (missingSinceMs === undefined || !status.get().voters.includes(self)) return [];
      if (clock.monotonic() - missingSinceMs < warnAfterMs) return [];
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
