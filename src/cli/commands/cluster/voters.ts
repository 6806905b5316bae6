import { pluralize } from "../../../lib/index.ts";
import { voterCounts } from "../../../model/state/voter-counts.ts";
import { CliError } from "../../session/cli-error.ts";
import { type Session, show } from "../../session/session.ts";

/** `skein voters [COUNT]`: shows or sets the number of voters, and the failure tolerance. */
export async function voters(session: Session, count: string | undefined): Promise<void> {
  const { client, signal } = session;
  if (count !== undefined) {
    const maxVoters = voterCounts.find((allowed) => String(allowed) === count);
    if (maxVoters === undefined) {
      throw new CliError(
        "usage",
        `Invalid number of voters "${count}". Use ${voterCounts.join(", ")}: an even number tolerates no more failures.`,
      );
    }
    await client.call("setMaxVoters", { body: { maxVoters }, signal });
  }
  const { quorum } = await client.call("status", { signal });
  show(session, quorum, (now) => {
    const tolerated = Math.floor((now.voters - 1) / 2);
    return `${pluralize(now.voters, "voter")} of at most ${now.maxVoters}; ${now.votersAlive} reachable, ${tolerated} may fail at a time\n`;
  });
}
