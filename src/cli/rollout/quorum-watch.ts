import { CliError } from "../session/cli-error.ts";
import { type Session, withoutQuorum } from "../session/session.ts";

/** Where enough voters are there, they elect a leader in less. */
const electionMs = 4_000;
const lookEveryMs = 1_000;

/** Notices that the cluster that is waited for can decide nothing any more. */
export class QuorumWatch {
  readonly #session: Session;
  #lookedAt = Number.NEGATIVE_INFINITY;
  #lostAt: number | undefined;

  constructor(session: Session) {
    this.#session = session;
  }

  /**
   * Whether the cluster can decide now, as far as the daemon that is asked can tell.
   * @throws CliError `no_quorum` when too few voters are there, or no leader comes of it.
   */
  async look(): Promise<boolean> {
    const { client, signal, now } = this.#session;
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
    throw new CliError(
      "no_quorum",
      `The cluster cannot decide now: ${withoutQuorum(quorum)}. What was accepted goes on once it can.`,
    );
  }
}
