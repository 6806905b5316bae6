// Limits client connections across all listeners and workers, evicting idle ones at the limit.

import type { Socket } from "node:net";
import { readOpenFilesMax } from "../../../lib/io/read-file.ts";
import { Slab } from "../../slab.ts";
import { clientConnectionsMax, clientsShareOfFiles, evictionSampleSize } from "../limits.ts";

const guaranteedShare = 0.01;

export interface CountedConnection {
  /** When the connection became idle. Undefined while closing it would drop a request. */
  readonly idleSinceMs?: number | undefined;
  destroy(): void;
}

/**
 * Tells since when a relay has been idle. An idle one may be healthy, and TCP keep-alive detects dead
 * peers. So the limit may evict only one whose client has never sent anything.
 */
export class RelayIdleness {
  sinceMs: number | undefined;
  #serverBytes = -1;

  update(nowMs: number, clientBytes: number, serverBytes: number): void {
    if (clientBytes > 0) this.sinceMs = undefined;
    else if (serverBytes !== this.#serverBytes) this.sinceMs = nowMs;
    this.#serverBytes = serverBytes;
  }
}

/** The counted sockets of each worker, in shared memory, and this worker's index. */
export type ConnectionCounts = { readonly counts: Int32Array; readonly workerIndex: number };

export class ConnectionLimit {
  readonly #shared: ConnectionCounts;
  readonly #max: number;
  readonly #open = new Slab<CountedConnection>();
  #upstreams = 0;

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
    const index = this.#open.add(connection);
    this.#publishCount();
    return index;
  }

  remove(connection: CountedConnection, index: number): void {
    this.#open.remove(connection, index);
    this.#publishCount();
  }

  /**
   * Counts a connection to a replica that one client holds even while it is idle. Otherwise, silent
   * clients would use up the file descriptors or source ports before any of them is evicted.
   */
  addUpstream(socket: Socket): void {
    if (socket.destroyed) return;
    this.ensureCapacity();
    this.#upstreams += 1;
    this.#publishCount();
    socket.once("close", () => {
      this.#upstreams -= 1;
      this.#publishCount();
    });
  }

  #publishCount(): void {
    this.#shared.counts[this.#shared.workerIndex] = this.open + this.#upstreams;
  }
}

function computeConnectionsMax(): number {
  return Math.min(clientConnectionsMax, Math.floor(readOpenFilesMax() * clientsShareOfFiles));
}
