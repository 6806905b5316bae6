// Changes a process's log level at runtime.

import { type Logger, type LogLevel, logLevels } from "../logger.ts";
import { longestTimerMs } from "./system.ts";

/**
 * A null level restores the configured one. With `forMs`, that happens automatically after that
 * time.
 */
export type LevelChange = { readonly level: LogLevel | null; readonly forMs?: number | undefined };

export type LevelInForce = {
  readonly level: LogLevel;
  readonly usual: LogLevel;
  /** Wall clock, ms. */
  readonly untilMs?: number | undefined;
};

/** Filters in front of pino, whose child loggers keep their level when the parent's changes. */
export class LevelSwitch {
  #inForce: LevelInForce;
  #timer: NodeJS.Timeout | undefined;

  constructor(usual: LogLevel) {
    this.#inForce = { level: usual, usual };
  }

  get inForce(): LevelInForce {
    return this.#inForce;
  }

  set({ level, forMs }: LevelChange): void {
    const { usual } = this.#inForce;
    clearTimeout(this.#timer);
    this.#inForce = { level: level ?? usual, usual };
    if (level === null || forMs === undefined) return;
    this.#inForce = { level, usual, untilMs: Date.now() + forMs };
    this.#timer = setTimeout(
      () => this.set({ level: null }),
      Math.min(forMs, longestTimerMs),
    ).unref();
  }

  /** Wraps an unfiltered logger so that it honours the current level. */
  gate(logger: Logger): Logger {
    const at =
      (level: LogLevel): Logger["info"] =>
      (fields, message) => {
        const isWanted = logLevels.indexOf(level) >= logLevels.indexOf(this.#inForce.level);
        if (isWanted) logger[level](fields, message);
      };
    return {
      debug: at("debug"),
      info: at("info"),
      warn: at("warn"),
      error: at("error"),
      child: (fields) => this.gate(logger.child(fields)),
    };
  }
}
