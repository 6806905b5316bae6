import type { Logger } from "../logger.ts";

/**
 * Signals that people send out of habit, to have a log file opened anew or settings read: there
 * is nothing to do for them here, and each would end the process. SIGUSR1 is none of them: with
 * `--disable-sigusr1` Node leaves it without any effect.
 */
export function outliveHabitualSignals(
  logger: Logger,
  signals: readonly NodeJS.Signals[] = ["SIGHUP", "SIGUSR2"],
): void {
  for (const signal of signals) {
    process.on(signal, () => logger.info({ signal }, "nothing to do for this signal"));
  }
}
