import { timeoutSignal } from "../../lib/io/system.ts";
import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";

/** Waits for a change that was accepted. 0 is no limit, as in Compose and kubectl. */
export async function within<Result>(
  session: Session,
  seconds: number,
  wait: (session: Session) => Promise<Result>,
): Promise<Result> {
  if (seconds === 0) return await wait(session);
  const limit = timeoutSignal(seconds * 1_000);
  try {
    return await wait({ ...session, signal: AbortSignal.any([session.signal, limit]) });
  } catch (error) {
    if (!limit.aborted) throw error;
    throw new CliError(
      "timed_out",
      `Not all runs after ${seconds} s. What was accepted goes on. See: skein ls`,
      { cause: error },
    );
  }
}
