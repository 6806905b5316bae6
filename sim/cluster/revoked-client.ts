import { type Random, seededRandom } from "../../src/lib/index.ts";
import { formatAuthor } from "../../src/model/state/index.ts";
import type { SimCluster } from "./cluster.ts";
import type { SimHost } from "./host.ts";

export const revocableToken = {
  id: "guest",
  role: "admin",
  secretHash: "0".repeat(64),
  expiresAtMs: Number.MAX_SAFE_INTEGER,
  createdAtMs: 0,
} as const;

/**
 * A client that keeps submitting changes after its token is revoked. The API would refuse it on an
 * up-to-date node. Here every node accepts its requests, as a partitioned one would.
 */
export class RevokedClient {
  readonly isEnabled: boolean;
  readonly #cluster: SimCluster;
  /** A separate stream, so that runs without this client draw the same numbers. */
  readonly #random: Random;

  constructor(cluster: SimCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = seededRandom(~seed);
    this.isEnabled = this.#random.next() < 0.25;
  }

  /** Chooses the author of the next request to this node. */
  authorAt(host: SimHost): string {
    if (!this.isEnabled) return formatAuthor(undefined);
    const { committed, leader = host } = this.#cluster;
    // A change queued here must not be applied after the revocation. That is rare by chance, so
    // force it.
    const isCutOff = host.daemon?.raft.status.get().hasQuorum === false;
    const isRevocable = committed.tokens.has(revocableToken.id);
    if (isRevocable && (isCutOff || this.#random.next() < 0.5)) {
      this.#cluster.submit(leader, { kind: "revoke_token", tokenId: revocableToken.id });
    }
    return formatAuthor(isCutOff || this.#random.next() < 0.5 ? revocableToken.id : undefined);
  }
}
