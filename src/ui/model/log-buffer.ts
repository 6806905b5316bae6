// A bounded buffer that orders the log lines of many tasks by time.

import type { LogEntry } from "../../api/contract/index.ts";

/** `id` increases in arrival order. */
export type BufferedLogLine = LogEntry & { readonly id: number };

const defaultCapacity = 10_000;
const maxLineLength = 4_096;

/** ANSI escape sequences for colours, cursor movement, titles and links. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern matches escape sequences
const escapes = /\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[()][0-9A-Z])/g;

/** Holds at most about 40 MB. */
export class LogBuffer {
  /** Oldest first. Mutated in place. */
  readonly all: BufferedLogLine[] = [];
  /** The number of evicted lines. */
  dropped = 0;
  /** Unreachable nodes, whose lines are missing. */
  readonly missing: Set<string> = new Set();
  readonly #capacity: number;
  #count = 0;

  constructor(capacity: number = defaultCapacity) {
    this.#capacity = capacity;
  }

  add(entry: LogEntry): void {
    // An `unreadable` entry is kept as a line, to show the cause.
    if (entry.stream === "missing" && entry.reason !== "unreadable") {
      this.missing.add(entry.node);
      return;
    }
    this.missing.delete(entry.node);
    this.#count += 1;
    const line = { ...entry, text: sanitize(entry.text), id: this.#count };
    this.all.splice(this.indexAfter(entry.time), 0, line);
    // Evict a tenth at a time, since removing from the front shifts the whole array.
    if (this.all.length > this.#capacity) {
      this.dropped += this.all.splice(0, Math.ceil(this.#capacity / 10)).length;
    }
  }

  /** The index of the first line that is later than `time`. */
  indexAfter(time: string): number {
    let [low, high] = [0, this.all.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.all[middle]?.time ?? "") <= time) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function sanitize(printed: string): string {
  const text = printed.replace(escapes, "").replace(/\r$/, "");
  if (text.length <= maxLineLength) return text;
  // Copied, because a slice would keep the whole string in memory.
  const kept = [...text.slice(0, maxLineLength).toWellFormed()].join("");
  return `${kept} [${text.length - maxLineLength} more characters]`;
}
