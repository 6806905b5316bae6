// Ensures that the cluster key is held by its custodians, and by no other node.

import {
  type Abortable,
  type Cell,
  type Controller,
  type NodeId,
  type ReadableCell,
  selectChanges,
  startController,
} from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { listKeyCustodians } from "../../model/state/keys/key-custody.ts";
import { isRetired, type TrustRoot, trustedRoots } from "../../model/state/keys/keyring.ts";
import type { RaftStatus } from "../../raft/index.ts";
import type { HeldKey } from "../../transport/io/pki/cluster-key.ts";
import type { NodeContext } from "../context.ts";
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

/**
 * Fetches the keys of all trusted roots while this node is a custodian, and deletes retired
 * ones. After a demotion, deletes all once a majority of the voters confirm that they hold them.
 */
export class ClusterKeyLoop implements AsyncDisposable {
  readonly #options: ClusterKeyLoopOptions;
  readonly #controller: Controller;
  /** Since when this node has lacked a key that it should hold. */
  #missingSinceMs: number | undefined;
  #demotedSinceMs: number | undefined;

  constructor(options: ClusterKeyLoopOptions) {
    this.#options = options;
    const { status, state, clock, logger } = options;
    this.#controller = startController({
      watch: [status, selectChanges(state, ({ keyring, nodes }) => [keyring, nodes.size])],
      reconcile: (pass) => this.#reconcile(pass),
      resyncMs,
      retryMaxMs,
      failureMessage: "no cluster key yet; will retry",
      failureLevel: "debug",
      clock,
      logger,
    });
  }

  addKey(key: HeldKey): void {
    const others = this.#options.keys.get().filter((held) => held.generation !== key.generation);
    this.#store([...others, key]);
  }

  /** Asks only for this node's keys: a leader that has lost one must not block promotions. */
  async mayVote(nodes: readonly NodeId[], { signal }: Abortable): Promise<boolean> {
    const { exchange } = this.#options;
    const holders = await exchange.findHolders(nodes, { signal, timeoutMs: voteCheckTimeoutMs });
    return holders.length === nodes.length;
  }

  warnings(): readonly NodeWarning[] {
    const { self, status, clock } = this.#options;
    if (this.#missingSinceMs === undefined || !status.get().voters.includes(self)) return [];
    if (clock.monotonic() - this.#missingSinceMs < warnAfterMs) return [];
    return [
      nodeWarning(
        "cluster_key_missing",
        (node = "This node") =>
          `${node} votes, but no other voter gives it the cluster key: it cannot admit nodes or renew certificates`,
        { remedy: "Start a node that was a voter before." },
      ),
    ];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(pass: Abortable): Promise<void> {
    await this.#dropRetired();
    if (this.#shouldHold()) {
      this.#demotedSinceMs = undefined;
      await this.#fetchMissing(pass);
    } else {
      this.#missingSinceMs = undefined;
      await this.#dropAfterDemotion(pass);
    }
  }

  async #dropRetired(): Promise<void> {
    const { keys, state, saveState, logger } = this.#options;
    const retired = keys.get().filter(({ generation }) => isRetired(state.get(), generation));
    if (retired.length === 0) return;
    await saveState();
    this.#store(keys.get().filter((key) => !retired.includes(key)));
    for (const { generation } of retired)
      logger.info({ generation }, "retired cluster key deleted");
  }

  /** One key that no node has must not keep this node from getting the others. */
  async #fetchMissing(pass: Abortable): Promise<void> {
    const { keys, state, firstRoot, exchange, clock, logger } = this.#options;
    const { keyring } = state.get();
    const roots = keyring ? trustedRoots(keyring) : [firstRoot()];
    const held = keys.get().map(({ generation }) => generation);
    const missing = roots.filter(({ generation }) => !held.includes(generation));
    this.#missingSinceMs ??= clock.monotonic();
    const fetches = missing.map(async (root) => {
      this.addKey(await exchange.fetch(root, pass));
      logger.info({ generation: root.generation }, "cluster key fetched");
    });
    for (const result of await Promise.allSettled(fetches))
      if (result.status === "rejected") throw result.reason;
    this.#missingSinceMs = undefined;
  }

  async #dropAfterDemotion(pass: Abortable): Promise<void> {
    const { keys, status, exchange, clock, logger } = this.#options;
    if (keys.get().length === 0) return;
    this.#demotedSinceMs ??= clock.monotonic();
    const { voters } = status.get();
    if (voters.length === 0 || clock.monotonic() - this.#demotedSinceMs < retentionMs) return;
    const holders = await exchange.findHolders(voters, pass);
    if (holders.length <= voters.length / 2) return;
    // This node may have been promoted again in the meantime.
    if (this.#shouldHold()) return;
    this.#store([]);
    logger.info({}, "no longer a voter, cluster key deleted");
  }

  #shouldHold(): boolean {
    const { self, state, status } = this.#options;
    return listKeyCustodians(state.get(), status.get()).includes(self);
  }

  #store(changed: readonly HeldKey[]): void {
    this.#options.save(changed);
    this.#options.keys.set(changed);
  }
}
