import { type Random, seededRandom } from "../../src/lib/index.ts";
import { authorOf, rulesOf } from "../../src/model/state/index.ts";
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
 * Somebody whose token is revoked one day, and who goes on asking. The API would refuse him where
 * that is known; here every node takes what he asks for, as one does that has lost touch.
 */
export class Guest {
  readonly isThere: boolean;
  readonly #ring: Ring;
  /** Of his own, so that runs without him stay as they were. */
  readonly #random: Random;

  constructor(ring: Ring, seed: number) {
    this.#ring = ring;
    this.#random = seededRandom(~seed);
    this.isThere = this.#random.next() < 0.25;
  }

  /** Who asks next, at this node. */
  authorAt(host: Host): string {
    if (!this.isThere) return authorOf(undefined);
    const { agreed, leader = host } = this.#ring;
    // What such a node keeps for him must not be done later: left to chance, that hardly comes up.
    const isCutOff = host.daemon?.raft.status.get().hasQuorum === false;
    const isRevocable = rulesOf(agreed) >= 2 && agreed.tokens.has(guestToken.id);
    if (isRevocable && (isCutOff || this.#random.next() < 0.5)) {
      this.#ring.submit(leader, { kind: "revoke_token", tokenId: guestToken.id });
    }
    return authorOf(isCutOff || this.#random.next() < 0.5 ? guestToken.id : undefined);
  }
}
