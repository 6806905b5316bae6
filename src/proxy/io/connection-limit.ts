import { readFileSync } from "node:fs";
import { clientConnectionsMax, clientsShareOfFiles, evictionChoices } from "./limits.ts";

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
  readonly #open = new Set<CountedConnection>();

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
    let longest: CountedConnection | undefined;
    for (const each of this.#open.values().take(evictionChoices).toArray()) {
      // To the back: the next search looks at others.
      this.#open.delete(each);
      this.#open.add(each);
      if (idleSince(each) < idleSince(longest)) longest = each;
    }
    if (longest === undefined) return false;
    this.leave(longest);
    longest.destroy();
    return true;
  }

  enter(connection: CountedConnection): void {
    this.#open.add(connection);
    this.#census.counts[this.#census.place] = this.open;
  }

  leave(connection: CountedConnection): void {
    this.#open.delete(connection);
    this.#census.counts[this.#census.place] = this.open;
  }
}

function idleSince(connection: CountedConnection | undefined): number {
  return connection?.idleSinceMs ?? Number.POSITIVE_INFINITY;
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
