// Finds the services that must be planned again, from what their last plans read.

import type { ServiceKey } from "../../lib/index.ts";
import { ReadSet } from "../read-set.ts";
import { Deadlines } from "./deadlines.ts";

const kinds = ["services", "nodes", "reports", "scopes"] as const;
type Kind = (typeof kinds)[number];
type Input<K extends Kind> = ReadSet[K] extends Set<infer Key extends string> ? Key : never;

const noReads = new ReadSet();

/** A service is stale from a change of one of its inputs until it has been planned completely. */
export class StaleServices {
  readonly #stale = new Set<ServiceKey>();
  /** The least recently planned service comes first. */
  readonly #reads = new Map<ServiceKey, ReadSet>();
  readonly #readers = new Map<Kind, Map<string, Set<ServiceKey>>>();
  readonly #expiries = new Deadlines<ServiceKey>();

  get keys(): ReadonlySet<ServiceKey> {
    return this.#stale;
  }

  add(key: ServiceKey): void {
    this.#stale.add(key);
  }

  addReadersOf<K extends Kind>(kind: K, input: Input<K>): void {
    for (const key of this.#readers.get(kind)?.get(input) ?? []) this.add(key);
  }

  addExpired(nowMs: number): void {
    for (const key of this.#expiries.dueAt(nowMs)) this.add(key);
  }

  addLeastRecent(count: number): void {
    for (const key of this.#reads.keys().take(count)) this.add(key);
  }

  /** Records that a service was planned. Without `reads`, nothing is kept about it. */
  markPlanned(key: ServiceKey, reads = noReads): void {
    const before = this.#reads.get(key) ?? noReads;
    for (const kind of kinds) this.#reindex(key, kind, before[kind], reads[kind]);
    this.#reads.delete(key);
    if (reads !== noReads) this.#reads.set(key, reads);
    this.#expiries.set(key, reads.validUntilMs);
    this.#stale.delete(key);
  }

  #reindex(key: ServiceKey, kind: Kind, before: Set<string>, after: Set<string>): void {
    const byInput = this.#readers.getOrInsertComputed(kind, () => new Map());
    for (const input of before.difference(after)) {
      const readers = byInput.get(input);
      readers?.delete(key);
      if (readers?.size === 0) byInput.delete(input);
    }
    for (const input of after.difference(before))
      byInput.getOrInsertComputed(input, () => new Set()).add(key);
  }
}
