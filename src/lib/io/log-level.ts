import { type Logger, type LogLevel, logLevels } from "../logger.ts";
import { longestTimerMs } from "./system.ts";

/** Null: the usual one again. With `forMs`, that comes back by itself. */
export type LevelChange = { readonly level: LogLevel | null; readonly forMs?: number | undefined };

export type LevelInForce = {
  readonly level: LogLevel;
  readonly usual: LogLevel;
  /** Wall clock, ms. */
  readonly untilMs?: number | undefined;
};

/** How much a process logs, changeable while it runs. The children of a pino keep their levels. */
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

  /** Lets through to a logger that takes everything what the level of the moment allows. */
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
