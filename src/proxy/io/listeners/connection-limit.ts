import { readFileSync } from "node:fs";
import { Roster } from "../../roster.ts";
import { clientConnectionsMax, clientsShareOfFiles, evictionChoices } from "../limits.ts";

const sureShare = 0.01;

export interface CountedConnection {
  /** Since when it has had no request under way; undefined while closing it would cut one. */
  readonly idleSinceMs?: number | undefined;
  destroy(): void;
}

/** Open connections of each worker, and this one's place among them. */
export type Census = { readonly counts: Int32Array; readonly place: number };

/** Counts connections over all listeners. When they are too many, idle ones make room for new ones. */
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

  /** Whether one more may enter. */
  makeRoom(): boolean {
    const total = this.#census.counts.reduce((sum, count) => sum + count);
    // No worker can close those of another, so each is sure of a few.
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

  /** Gives the place from which it leaves. */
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
    // Only Linux tells.
    return Number.POSITIVE_INFINITY;
  }
}
