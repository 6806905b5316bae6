// Retries requests during an upgrade, while daemons restart.

import { type Abortable, codeOf } from "../../lib/index.ts";
import { systemClock as clock, timeoutSignal } from "../../lib/io/system.ts";
import type { Session } from "../session/session.ts";

export const pollMs = { cluster: 250, ssh: 2_000 };
const attemptTimeoutMs = 15_000;

type RetryOptions = {
  readonly withinMs: number;
  /** Extends the deadline, depending on what the attempts found. */
  readonly graceMs?: () => number;
  readonly intervalMs?: number;
};

/** Retries until the deadline. Authorization and usage errors are final. */
export async function retryDuringUpgrade<T>(
  session: Session,
  { withinMs, graceMs = () => 0, intervalMs = pollMs.cluster }: RetryOptions,
  attempt: (options: Abortable) => Promise<T>,
): Promise<T> {
  const deadlineMs = clock.monotonic() + withinMs;
  for (;;) {
    try {
      return await attempt({
        signal: timeoutSignal(attemptTimeoutMs, session.signal),
      });
    } catch (error) {
      const isFinal = ["unauthorized", "forbidden", "usage"].includes(codeOf(error) ?? "");
      if (isFinal || clock.monotonic() >= deadlineMs + graceMs()) throw error;
    }
    await clock.sleep(intervalMs, session);
  }
}
