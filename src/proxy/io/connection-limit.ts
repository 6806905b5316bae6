import { readFileSync } from "node:fs";
import { clientConnectionsMax, clientsShareOfFiles, evictionChoices } from "./limits.ts";

export interface CountedConnection {
  /** Since when it has had no request under way; undefined while closing it would cut one. */
  readonly idleSinceMs?: number | undefined;
  destroy(): void;
}

/** Counts connections over all listeners. When they are too many, idle ones make room for new ones. */
export class ConnectionLimit {
  readonly #max: number;
  readonly #open = new Set<CountedConnection>();

  constructor(max = connectionsAllowed()) {
    this.#max = max;
  }

  get open(): number {
    return this.#open.size;
  }

  /** Whether one more may enter. */
  makeRoom(): boolean {
    if (this.#open.size < this.#max) return true;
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
  }

  leave(connection: CountedConnection): void {
    this.#open.delete(connection);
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
