// Limits client connections across all listeners and workers, evicting idle ones at the limit.

import { readFileSync } from "node:fs";
import { Roster } from "../../roster.ts";
import { clientConnectionsMax, clientsShareOfFiles, evictionChoices } from "../limits.ts";

const sureShare = 0.01;

export interface CountedConnection {
  /** When the connection became idle. Undefined while closing it would drop a request. */
  readonly idleSinceMs?: number | undefined;
  destroy(): void;
}

/** The open connections of each worker, in shared memory, and this worker's index. */
export type Census = { readonly counts: Int32Array; readonly place: number };

export class ConnectionLimit {
  readonly #census: Census;
  readonly #max: number;
  readonly #open = new Roster<CountedConnection>();

  constructor(
    census: Census = { counts: new Int32Array(1), place: 0 },
    max = connectionsAllowed(),
  ) {
    this.#census = census;
    this.#max = max;
  }

  get open(): number {
    return this.#open.size;
  }

  /** Returns whether another connection may be added, evicting an idle one if necessary. */
  makeRoom(): boolean {
    const total = this.#census.counts.reduce((sum, count) => sum + count);
    // A worker cannot evict another's connections, so each is guaranteed a small share.
    if (total < this.#max || this.open < this.#max * sureShare) return true;
    const [longest] = this.#open
      .inTurn(evictionChoices)
      .filter(([{ idleSinceMs }]) => idleSinceMs !== undefined)
      .sort(([a], [b]) => (a.idleSinceMs ?? 0) - (b.idleSinceMs ?? 0));
    if (longest === undefined) return false;
    this.leave(...longest);
    longest[0].destroy();
    return true;
  }

  /** Returns the index to pass to `remove`. */
  enter(connection: CountedConnection): number {
    this.#census.counts[this.#census.place] = this.open + 1;
    return this.#open.add(connection);
  }

  leave(connection: CountedConnection, place: number): void {
    this.#open.remove(connection, place);
    this.#census.counts[this.#census.place] = this.open;
  }
}

function connectionsAllowed(): number {
  return Math.min(clientConnectionsMax, Math.floor(filesAllowed() * clientsShareOfFiles));
}

function filesAllowed(): number {
  try {
    const files = /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return Number(files ?? Number.POSITIVE_INFINITY);
  } catch {
    // The file exists only on Linux.
    return Number.POSITIVE_INFINITY;
  }
}
