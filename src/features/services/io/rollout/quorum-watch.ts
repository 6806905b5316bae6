import { withoutQuorum } from "../../../../api/client/quorum-text.ts";
import type { RolloutContext } from "./context.ts";
import { RolloutError } from "./errors.ts";

/** Where enough voters are there, they elect a leader in less. */
const electionMs = 4_000;
const lookEveryMs = 1_000;

/** Notices that the cluster that is waited for can decide nothing any more. */
export class QuorumWatch {
  readonly #context: RolloutContext;
  #lookedAt = Number.NEGATIVE_INFINITY;
  #lostAt: number | undefined;

  constructor(context: RolloutContext) {
    this.#context = context;
  }

  /**
   * Whether the cluster can decide now, as far as the daemon that is asked can tell.
   * @throws RolloutError `no_quorum` when too few voters are there, or no leader comes of it.
   */
  async look(): Promise<boolean> {
    const { client, signal, now } = this.#context;
    if (now() - this.#lookedAt < lookEveryMs) return this.#lostAt === undefined;
    this.#lookedAt = now();
    const { quorum } = await client.call("status", { signal });
    if (quorum.hasQuorum) {
      this.#lostAt = undefined;
      return true;
    }
    this.#lostAt ??= now();
    // A daemon that has just started knows of no voters yet.
    const canElect = quorum.votersAlive > quorum.voters / 2 || quorum.voters === 0;
    if (canElect && now() - this.#lostAt < electionMs) return false;
    throw new RolloutError(
      "no_quorum",
      `The cluster cannot decide now: ${withoutQuorum(quorum)}. What was accepted goes on once it can.`,
    );
  }
}
