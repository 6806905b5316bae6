// A bounded buffer that orders the log lines of many tasks by time.

import type { LogEntry } from "../../api/contract/index.ts";

/** `id` increases in arrival order. */
export type LogLine = LogEntry & { readonly id: number };

const mostLines = 10_000;
const longestLine = 4_096;

/** ANSI escape sequences for colours, cursor movement, titles and links. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern matches escape sequences
const escapes = /\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[()][0-9A-Z])/g;

/** Holds at most about 40 MB. */
export class LogLines {
  /** Oldest first. Mutated in place. */
  readonly all: LogLine[] = [];
  /** The number of evicted lines. */
  dropped = 0;
  /** Unreachable nodes, whose lines are missing. */
  readonly missing: Set<string> = new Set();
  readonly #most: number;
  #count = 0;

  constructor(most: number = mostLines) {
    this.#most = most;
  }

  add(entry: LogEntry): void {
    // An `unreadable` entry is kept as a line, to show the cause.
    if (entry.stream === "missing" && entry.reason !== "unreadable") {
      this.missing.add(entry.node);
      return;
    }
    this.missing.delete(entry.node);
    this.#count += 1;
    const line = { ...entry, text: textOf(entry.text), id: this.#count };
    this.all.splice(this.placeAfter(entry.time), 0, line);
    // Evict a tenth at a time, since removing from the front shifts the whole array.
    if (this.all.length > this.#most) {
      this.dropped += this.all.splice(0, Math.ceil(this.#most / 10)).length;
    }
  }

  /** The index of the first line that is later than `time`. */
  placeAfter(time: string): number {
    let [low, high] = [0, this.all.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.all[middle]?.time ?? "") <= time) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function textOf(printed: string): string {
  const text = printed.replace(escapes, "").replace(/\r$/, "");
  if (text.length <= longestLine) return text;
  // Copied, because a slice would keep the whole string in memory.
  const kept = [...text.slice(0, longestLine).toWellFormed()].join("");
  return `${kept} [${text.length - longestLine} more characters]`;
}
