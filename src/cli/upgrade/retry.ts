// Retries requests during an upgrade or a reboot, while daemons restart.

import { type Abortable, codeOf } from "../../lib/index.ts";
import { systemClock as clock, timeoutSignal } from "../../lib/io/system.ts";
import type { Session } from "../session/session.ts";

const pollMs = 250;
export const attemptTimeoutMs = 15_000;
export const finalCodes: readonly string[] = ["unauthorized", "forbidden", "usage"];

type RetryOptions = {
  readonly withinMs: number;
  /** Extends the deadline, depending on what the attempts found. */
  readonly graceMs?: () => number;
  readonly intervalMs?: number;
  /** The codes of the errors that are not retried. */
  readonly final?: readonly string[];
};

/** Retries until the deadline. */
export async function retryDuringRestart<T>(
  session: Session,
  { withinMs, graceMs = () => 0, intervalMs = pollMs, final = finalCodes }: RetryOptions,
  attempt: (options: Abortable) => Promise<T>,
): Promise<T> {
  const deadlineMs = clock.monotonic() + withinMs;
  for (;;) {
    try {
      return await attempt({
        signal: timeoutSignal(attemptTimeoutMs, session.signal),
      });
    } catch (error) {
      const isFinal = final.includes(codeOf(error) ?? "");
      if (isFinal || clock.monotonic() >= deadlineMs + graceMs()) throw error;
    }
    await clock.sleep(intervalMs, session);
  }
}
