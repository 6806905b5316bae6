// Limits client connections across all listeners and workers, evicting idle ones at the limit.

import { readFileSync } from "node:fs";
import { Slab } from "../../slab.ts";
import { clientConnectionsMax, clientsShareOfFiles, evictionSampleSize } from "../limits.ts";

const guaranteedShare = 0.01;

export interface CountedConnection {
  /** When the connection became idle. Undefined while closing it would drop a request. */
  readonly idleSinceMs?: number | undefined;
  destroy(): void;
}

/** The open connections of each worker, in shared memory, and this worker's index. */
export type ConnectionCounts = { readonly counts: Int32Array; readonly workerIndex: number };

export class ConnectionLimit {
  readonly #shared: ConnectionCounts;
  readonly #max: number;
  readonly #open = new Slab<CountedConnection>();

  constructor(
    connectionCounts: ConnectionCounts = { counts: new Int32Array(1), workerIndex: 0 },
    max = computeConnectionsMax(),
  ) {
    this.#shared = connectionCounts;
    this.#max = max;
  }

  get open(): number {
    return this.#open.size;
  }

  /** Returns whether another connection may be added, evicting an idle one if necessary. */
  ensureCapacity(): boolean {
    const total = this.#shared.counts.reduce((sum, count) => sum + count);
    // A worker cannot evict another's connections, so each is guaranteed a small share.
    if (total < this.#max || this.open < this.#max * guaranteedShare) return true;
    const [longest] = this.#open
      .nextBatch(evictionSampleSize)
      .filter(([{ idleSinceMs }]) => idleSinceMs !== undefined)
      .sort(([a], [b]) => (a.idleSinceMs ?? 0) - (b.idleSinceMs ?? 0));
    if (longest === undefined) return false;
    this.remove(...longest);
    longest[0].destroy();
    return true;
  }

  /** Returns the index to pass to `remove`. */
  add(connection: CountedConnection): number {
    this.#shared.counts[this.#shared.workerIndex] = this.open + 1;
    return this.#open.add(connection);
  }

  remove(connection: CountedConnection, index: number): void {
    this.#open.remove(connection, index);
    this.#shared.counts[this.#shared.workerIndex] = this.open;
  }
}

function computeConnectionsMax(): number {
  return Math.min(clientConnectionsMax, Math.floor(readOpenFilesMax() * clientsShareOfFiles));
}

function readOpenFilesMax(): number {
  try {
    const files = /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return Number(files ?? Number.POSITIVE_INFINITY);
  } catch {
    // The file exists only on Linux.
    return Number.POSITIVE_INFINITY;
  }
}
