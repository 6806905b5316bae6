// Creates the daemon's logger, and keeps its recent lines in memory.

import pino, { type DestinationStream } from "pino";
import { z } from "zod";
import { escapeControls } from "../lib/escape-controls.ts";
import type { Logger, LogLevel } from "../lib/index.ts";
import { logDestination } from "../lib/io/log-destination.ts";
import { LogLevelSwitch } from "../lib/io/log-level.ts";

const lineSchema = z.looseObject({ time: z.number(), level: z.number(), msg: z.string() });

const levels: Readonly<Record<number, string>> = {
  20: "debug",
  30: "info",
  40: "warn",
  50: "error",
};
/** Fields that are constant or already part of the line's prefix. */
const hidden = new Set(["time", "level", "msg", "node", "part"]);

/** The size of the buffer of recent lines, in characters. */
const maxRecentLength = 200_000;

/** Gives the daemon access to its log level and recent lines, wherever stderr goes. */
export class DaemonLog {
  readonly levels: LogLevelSwitch;
  readonly #recent: string[] = [];
  #length = 0;

  constructor(level: LogLevel) {
    this.levels = new LogLevelSwitch(level);
  }

  /** JSON lines, oldest first. */
  get recent(): readonly string[] {
    return this.#recent;
  }

  append(line: string): void {
    this.#recent.push(line);
    this.#length += line.length;
    while (this.#length > maxRecentLength) this.#length -= this.#recent.shift()?.length ?? 0;
  }
}

/** Creates a logger that writes to stderr: plain text on a terminal, and JSON lines otherwise. */
export function createDaemonLogger(options: {
  readonly daemonLog: DaemonLog;
  readonly node: string;
  readonly isTerminal: boolean;
}): Logger {
  const stderr = logDestination(2);
  const { daemonLog, node, isTerminal } = options;
  const destination: DestinationStream = {
    write: (line) => {
      daemonLog.append(line);
      stderr.write(isTerminal ? formatLogLine(line) : line);
    },
  };
  return daemonLog.levels.wrap(pino({ level: "debug", base: { node } }, destination));
}

/** Formats a JSON line as `12:30:05 info  raft: leader changed term=3`. */
export function formatLogLine(json: string): string {
  const parsed = lineSchema.safeParse(JSON.parse(json));
  if (!parsed.success) return json;
  const { time, level, msg, part, ...fields } = parsed.data;
  const clock = new Date(time).toTimeString().slice(0, 8);
  const details = Object.entries(fields)
    .filter(([name]) => !hidden.has(name))
    .map(
      ([name, value]) => ` ${name}=${typeof value === "string" ? value : JSON.stringify(value)}`,
    );
  const prefix = typeof part === "string" ? `${part}: ` : "";
  return escapeControls(
    `${clock} ${(levels[level] ?? "fatal").padEnd(5)} ${prefix}${msg}${details.join("")}\n`,
  );
}
