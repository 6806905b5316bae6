import { type Random, seededRandom } from "../../src/lib/index.ts";
import { clusterVersionOf, formatAuthor } from "../../src/model/state/index.ts";
import type { Host } from "./host.ts";
import type { Ring } from "./ring.ts";

export const guestToken = {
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
export class Guest {
  readonly isThere: boolean;
  readonly #ring: Ring;
  /** A separate stream, so that runs without this client draw the same numbers. */
  readonly #random: Random;

  constructor(ring: Ring, seed: number) {
    this.#ring = ring;
    this.#random = seededRandom(~seed);
    this.isThere = this.#random.next() < 0.25;
  }

  /** Chooses the author of the next request to this node. */
  authorAt(host: Host): string {
    if (!this.isThere) return formatAuthor(undefined);
    const { agreed, leader = host } = this.#ring;
    // A change queued here must not be applied after the revocation. That is rare by chance, so
    // force it.
    const isCutOff = host.daemon?.raft.status.get().hasQuorum === false;
    const isRevocable = clusterVersionOf(agreed) >= 2 && agreed.tokens.has(guestToken.id);
    if (isRevocable && (isCutOff || this.#random.next() < 0.5)) {
      this.#ring.submit(leader, { kind: "revoke_token", tokenId: guestToken.id });
    }
    return formatAuthor(isCutOff || this.#random.next() < 0.5 ? guestToken.id : undefined);
  }
}
