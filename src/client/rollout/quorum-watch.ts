// Detects a loss of quorum during the wait for a rollout.

import { describeMissingLeader } from "../../api/client/format-quorum.ts";
import type { RolloutContext } from "./context.ts";
import { RolloutError } from "./errors.ts";

/** The rollout continues after an election, and a deploy may load the hosts so that it takes long. */
const electionGraceMs = 30_000;
const pollMs = 1_000;

/** Polls the cluster status at most once a second. */
export class QuorumWatch {
  readonly #context: RolloutContext;
  #polledAt = Number.NEGATIVE_INFINITY;
  #lostAt: number | undefined;

  constructor(context: RolloutContext) {
    this.#context = context;
  }

  /**
   * Whether the daemon sees a quorum.
   * @throws RolloutError `no_quorum` if too few voters are alive, or they elect no leader in time.
   */
  async check(): Promise<boolean> {
    const { client, signal, now } = this.#context;
    if (now() - this.#polledAt < pollMs) return this.#lostAt === undefined;
    this.#polledAt = now();
    const { quorum } = await client.call("status", { signal });
    if (quorum.hasQuorum) {
      this.#lostAt = undefined;
      return true;
    }
    this.#lostAt ??= now();
    // A daemon that has just started knows of no voters yet.
    const canElect = quorum.votersAlive > quorum.voters / 2 || quorum.voters === 0;
    if (canElect && now() - this.#lostAt < electionGraceMs) return false;
    throw new RolloutError(
      "no_quorum",
      `The cluster has no quorum: ${describeMissingLeader(quorum)}. Accepted changes continue once it returns. See: skein status`,
    );
  }
}
