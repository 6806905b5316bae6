// Determines when a starting node's state is recent enough to act on.

import {
  type Abortable,
  Cell,
  type Clock,
  deadline,
  type Logger,
  messageOf,
  type ReadableCell,
} from "../../lib/index.ts";

/** After this long without a leader, the node acts on its last committed state. */
export const settleTimeoutMs = 10_000;
const retryMs = 100;

/**
 * Returns a cell that becomes true once this node has caught up with the leader, or has found none
 * for {@link settleTimeoutMs}. Until then the agent starts and stops nothing, so that a rebooted
 * node does not start tasks that have been rescheduled.
 */
export function watchSettled(options: {
  /** Resolves once this node has applied everything that was committed before the call. */
  readonly barrier: (options: Abortable) => Promise<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}): ReadableCell<boolean> {
  const { barrier, clock, logger, signal } = options;
  const settled = new Cell(false);
  const startedAt = clock.monotonic();

  async function wait(): Promise<void> {
    while (!settled.get() && !signal.aborted) {
      const remainingMs = settleTimeoutMs - (clock.monotonic() - startedAt);
      if (remainingMs <= 0) {
        logger.warn(
          { graceMs: settleTimeoutMs },
          "no leader found, acting on the last committed state; check that a majority of the voters is up",
        );
        settled.set(true);
        return;
      }
      try {
        using limit = deadline(clock, { timeoutMs: remainingMs, signal });
        await barrier({ signal: limit.signal });
        settled.set(true);
      } catch (error) {
        logger.debug({ error: messageOf(error) }, "not caught up yet");
        await clock.sleep(retryMs, { signal }).catch(() => undefined);
      }
    }
  }

  wait().catch((error: unknown) =>
    logger.error({ error }, "catching up with the leader failed; restart the daemon"),
  );
  return settled;
}
