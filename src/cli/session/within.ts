import { timeoutSignal } from "../../lib/io/system.ts";
import { formatSeconds } from "../../lib/units.ts";
import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";

/** Waits for a change that was accepted. 0 is no limit, as in Compose and kubectl. */
export async function within<Result>(
  session: Session,
  timeoutMs: number,
  wait: (session: Session) => Promise<Result>,
): Promise<Result> {
  if (timeoutMs === 0) return await wait(session);
  const limit = timeoutSignal(timeoutMs);
  try {
    return await wait({ ...session, signal: AbortSignal.any([session.signal, limit]) });
  } catch (error) {
    if (!limit.aborted) throw error;
    throw new CliError(
      "timed_out",
      `Not all runs after ${formatSeconds(timeoutMs)}. What was accepted goes on. See: skein ls`,
      { cause: error },
    );
  }
}
