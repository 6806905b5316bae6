import type { Logger } from "../logger.ts";

/**
 * Ignores the signals that conventionally reopen logs or reload settings, which would otherwise
 * terminate the process. SIGUSR1 needs no handler, because `--disable-sigusr1` makes it a no-op.
 */
export function ignoreReloadSignals(
  logger: Logger,
  signals: readonly NodeJS.Signals[] = ["SIGHUP", "SIGUSR2"],
): void {
  for (const signal of signals) {
    process.on(signal, () => logger.info({ signal }, "signal ignored"));
  }
}
