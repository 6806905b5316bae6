// Changes a process's log level at runtime.

import { type Logger, type LogLevel, logLevels } from "../logger.ts";
import { longestTimerMs } from "./system.ts";

/**
 * A null level restores the configured one. With `forMs`, that happens automatically after that
 * time.
 */
export type LogLevelChange = {
  readonly level: LogLevel | null;
  readonly forMs?: number | undefined;
};

export type EffectiveLogLevel = {
  readonly level: LogLevel;
  readonly usual: LogLevel;
  /** Wall clock, ms. */
  readonly untilMs?: number | undefined;
};

/** Filters in front of pino, whose child loggers keep their level when the parent's changes. */
export class LogLevelSwitch {
  #effective: EffectiveLogLevel;
  #timer: NodeJS.Timeout | undefined;

  constructor(usual: LogLevel) {
    this.#effective = { level: usual, usual };
  }

  get effective(): EffectiveLogLevel {
    return this.#effective;
  }

  set({ level, forMs }: LogLevelChange): void {
    const { usual } = this.#effective;
    clearTimeout(this.#timer);
    this.#effective = { level: level ?? usual, usual };
    if (level === null || forMs === undefined) return;
    this.#effective = { level, usual, untilMs: Date.now() + forMs };
    this.#timer = setTimeout(
      () => this.set({ level: null }),
      Math.min(forMs, longestTimerMs),
    ).unref();
  }

  /** Wraps an unfiltered logger so that it honours the current level. */
  wrap(logger: Logger): Logger {
    const logAt =
      (level: LogLevel): Logger["info"] =>
      (fields, message) => {
        const isEnabled = logLevels.indexOf(level) >= logLevels.indexOf(this.#effective.level);
        if (isEnabled) logger[level](fields, message);
      };
    return {
      debug: logAt("debug"),
      info: logAt("info"),
      warn: logAt("warn"),
      error: logAt("error"),
      child: (fields) => this.wrap(logger.child(fields)),
    };
  }
}
