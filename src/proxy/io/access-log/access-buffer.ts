import { randomUUID } from "node:crypto";
import type { AccessEntry } from "../../../model/spec/network/access-entry.ts";
import type { AccessPage, AccessRange, AccessSelection } from "../../access-log-protocol.ts";

type Line = AccessPage["lines"][number];

/** Keeps a read short, since it runs on a thread that serves requests. */
const pageMaxBytes = 64 * 1_024;

/** The memory of a line besides its text. */
const lineOverheadBytes = 128;

const sizeOf = ({ json }: Line) => json.length + lineOverheadBytes;

/** The newest access log entries of a service, within a size limit. */
export class AccessBuffer {
  /** Unique, so that a position is never applied to another thread or a restarted proxy. */
  readonly id = randomUUID();
  /** By position. */
  readonly #lines = new Map<number, Line>();
  #first = 0;
  #bytes = 0;
  #maxBytes = 0;
  #lastDroppedMs = Number.NEGATIVE_INFINITY;

  get #end(): number {
    return this.#first + this.#lines.size;
  }

  resize(maxBytes: number): void {
    this.#maxBytes = maxBytes;
    this.#dropExcess();
  }

  append(timeMs: number, entry: AccessEntry): void {
    // The entry's strings are slices, which would retain the whole request head.
    const line = { timeMs, json: JSON.stringify(entry) };
    this.#lines.set(this.#end, line);
    this.#bytes += sizeOf(line);
    this.#dropExcess();
  }

  select({ tail, sinceMs = 0 }: AccessSelection): Omit<AccessRange, "service"> {
    const end = this.#end;
    return { buffer: this.id, start: Math.max(this.#seek(sinceMs), end - (tail ?? end)), end };
  }

  read({ start, end }: AccessRange): AccessPage {
    const first = Math.min(Math.max(start, this.#first), end);
    const lines: Line[] = [];
    for (let at = first, bytes = 0; at < end && bytes < pageMaxBytes; at += 1) {
      const line = this.#lines.get(at);
      if (line === undefined) break;
      lines.push(line);
      bytes += sizeOf(line);
    }
    return { dropped: Math.max(0, first - start), lines };
  }

  /** Finds the first entry since a time by binary search. Returns 0 if it has been dropped. */
  #seek(sinceMs: number): number {
    if (this.#lastDroppedMs >= sinceMs) return 0;
    let [low, high] = [this.#first, this.#end];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if ((this.#lines.get(middle)?.timeMs ?? 0) < sinceMs) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #dropExcess(): void {
    while (this.#bytes > this.#maxBytes) {
      const line = this.#lines.get(this.#first);
      if (line === undefined) return;
      this.#lines.delete(this.#first);
      this.#first += 1;
      this.#bytes -= sizeOf(line);
      this.#lastDroppedMs = line.timeMs;
    }
  }
}
