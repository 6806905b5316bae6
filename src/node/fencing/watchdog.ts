// The fence watchdog: kills containers whose lease has expired, even if the daemon hangs.

import type { KillSwitch } from "../../agent/runtime/kill-switch.ts";
import {
  type Abortable,
  type Clock,
  type Controller,
  deadline,
  type Logger,
  type ReadableCell,
  startController,
  type TaskId,
} from "../../lib/index.ts";

/** By task, the time from which none of its containers may run. Monotonic, ms. */
export type Deadlines = ReadonlyMap<TaskId, number>;

/** The daemon's handle on the watchdog. */
export type WatchdogClient = {
  /** The deadlines that a previous daemon left with it. */
  readonly found: Deadlines;
  /** Replaces all deadlines. Resolves once a watchdog enforces them. */
  hold(deadlines: Deadlines, options: Abortable): Promise<void>;
};

const sweepIntervalMs = 500;
const sweepTimeoutMs = 10_000;

/**
 * Kills the containers of tasks whose deadline has passed. It runs outside the daemon, which may
 * hang or be dead. It keeps sweeping, because the engine may still complete a start.
 */
export function startWatchdog(options: {
  readonly deadlines: ReadableCell<Deadlines>;
  readonly listRunning: KillSwitch;
  readonly clock: Clock;
  readonly logger: Logger;
}): Controller {
  const { deadlines, listRunning, clock, logger } = options;
  const isExpired = (id: TaskId) => (deadlines.get().get(id) ?? Infinity) <= clock.monotonic();

  async function sweep({ signal }: Abortable): Promise<void> {
    using limit = deadline(clock, { timeoutMs: sweepTimeoutMs, signal });
    const running = await listRunning({ signal: limit.signal });
    const kills = running
      .filter(({ taskId }) => isExpired(taskId))
      .map(async ({ taskId, kill }) => {
        await kill();
        logger.warn(
          { task: taskId },
          "lease expired, container killed; check this node's daemon and its connection to the voters",
        );
      });
    // One failure must not cancel the other kills.
    await Promise.allSettled(kills);
    await Promise.all(kills);
  }

  const controller: Controller = startController({
    watch: [deadlines],
    reconcile: async (pass) => {
      if (deadlines.get().size === 0) return;
      const leftMs = Math.min(...deadlines.get().values()) - clock.monotonic();
      if (leftMs <= 0) await sweep(pass);
      controller.wakeAfter(leftMs > 0 ? leftMs : sweepIntervalMs);
    },
    retryMaxMs: 1_000,
    failureMessage: "fenced containers could not be killed; will retry",
    failureLevel: "error",
    clock,
    logger,
  });
  return controller;
}
