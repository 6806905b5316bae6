// Retries requests during an upgrade, while daemons restart.

import { type Abortable, codeOf } from "../../lib/index.ts";
import { systemClock as clock, timeoutSignal } from "../../lib/io/system.ts";
import type { Session } from "../session/session.ts";

export const pollMs = { cluster: 250, ssh: 2_000 };
const answerTimeoutMs = 15_000;

type Patience = {
  readonly withinMs: number;
  /** Extends the deadline, depending on what the attempts found. */
  readonly graceMs?: () => number;
  readonly everyMs?: number;
};

/** Retries until the deadline. Authorization and usage errors are final. */
export async function patiently<T>(
  session: Session,
  { withinMs, graceMs = () => 0, everyMs = pollMs.cluster }: Patience,
  attempt: (wanted: Abortable) => Promise<T>,
): Promise<T> {
  const giveUpAtMs = clock.monotonic() + withinMs;
  for (;;) {
    try {
      return await attempt({
        signal: timeoutSignal(answerTimeoutMs, session.signal),
      });
    } catch (error) {
      const isFinal = ["unauthorized", "forbidden", "usage"].includes(codeOf(error) ?? "");
      if (isFinal || clock.monotonic() >= giveUpAtMs + graceMs()) throw error;
    }
    await clock.sleep(everyMs, session);
  }
}
