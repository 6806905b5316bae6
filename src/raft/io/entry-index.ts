import type { Entry } from "../log-storage.ts";
import { entrySize } from "../raft-log.ts";
import type { RecordPosition } from "./segment-scan.ts";

export type IndexedEntry = { readonly term: number; readonly position: RecordPosition };

/**
 * Maps every log index to its position on disk, and caches the newest entries up to a size limit.
 */
export class EntryIndex {
  readonly #maxTailBytes: number;
  #firstIndex = 1;
  #positions: IndexedEntry[] = [];
  /** The cached entries at the end of the log. Entries replayed from disk are not cached. */
  #tail: Entry[] = [];
  #tailBytes = 0;

  constructor({ maxTailBytes }: { readonly maxTailBytes: number }) {
    this.#maxTailBytes = maxTailBytes;
  }

  get firstIndex(): number {
    return this.#firstIndex;
  }

  get lastIndex(): number {
    return this.#firstIndex + this.#positions.length - 1;
  }

  get isEmpty(): boolean {
    return this.#positions.length === 0;
  }

  at(index: number): IndexedEntry | undefined {
    return this.#positions[index - this.#firstIndex];
  }

  /** Returns the entry if it is cached. */
  getCached(index: number): Entry | undefined {
    const firstCached = this.#tail[0];
    return firstCached === undefined ? undefined : this.#tail[index - firstCached.index];
  }

  /** Indexes an entry, replacing those at and after its index. */
  add({ index, term }: Entry, position: RecordPosition): void {
    if (index < this.#firstIndex || this.isEmpty) this.clear({ nextIndex: index });
    const before = index - this.#firstIndex;
    if (this.#positions.length > before) this.#positions.length = before;
    this.#positions.push({ term, position });
    const firstCached = this.#tail[0];
    if (firstCached !== undefined && index <= firstCached.index + this.#tail.length - 1) {
      this.#truncateTail(Math.max(0, index - firstCached.index));
    }
  }

  /** Caches the entry that was just indexed. */
  cache(entry: Entry): void {
    // The data is usually a view of a pooled 64 KiB buffer, all of which it would keep alive.
    const data = Buffer.allocUnsafeSlow(entry.data.byteLength);
    data.set(entry.data);
    this.#tail.push({ ...entry, data });
    this.#tailBytes += entrySize(entry);
    if (this.#tailBytes <= this.#maxTailBytes) return;
    // Evict down to half the limit, so that the array is not shifted for every entry.
    let count = 0;
    for (const old of this.#tail) {
      if (this.#tailBytes <= this.#maxTailBytes / 2) break;
      this.#tailBytes -= entrySize(old);
      count += 1;
    }
    this.#tail.splice(0, count);
  }

  /** Drops all entries. The log continues at `nextIndex`. */
  clear({ nextIndex }: { readonly nextIndex: number }): void {
    this.#positions = [];
    this.#firstIndex = nextIndex;
    this.#tail = [];
    this.#tailBytes = 0;
  }

  /** Drops the entries up to and including `index`. */
  dropUpTo(index: number): void {
    const count = Math.min(index - this.#firstIndex + 1, this.#positions.length);
    if (count <= 0) return;
    this.#positions.splice(0, count);
    this.#firstIndex += count;
    const dropped = this.#tail.splice(0, Math.max(0, this.#tail.length - this.#positions.length));
    for (const entry of dropped) this.#tailBytes -= entrySize(entry);
  }

  #truncateTail(length: number): void {
    for (const entry of this.#tail.slice(length)) this.#tailBytes -= entrySize(entry);
    this.#tail.length = length;
  }
}
