import { timeoutSignal } from "../../lib/io/system.ts";
import { formatSeconds } from "../../lib/units.ts";
import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";

/** Limits the wait for an accepted change. 0 means no limit, as in Compose and kubectl. */
export async function withWaitTimeout<Result>(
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
      `Timed out after ${formatSeconds(timeoutMs)}: not all services are running. The accepted change continues. See: skein ls`,
      { cause: error },
    );
  }
}
