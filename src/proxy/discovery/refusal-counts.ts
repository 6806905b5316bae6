// Counts network policy denials until the daemon collects them.

import type { PolicyRefusal } from "./discovery-status.ts";

/** Bounds memory while the daemon is down. */
const pairsMax = 256;

/** Counts refusals by source, destination and reason. */
export class RefusalCounts {
  readonly #counts = new Map<string, PolicyRefusal>();

  add({ from, to, why }: Omit<PolicyRefusal, "count">, count = 1): void {
    const key = `${from} ${to} ${why}`;
    const before = this.#counts.get(key);
    if (before === undefined && this.#counts.size >= pairsMax) return;
    this.#counts.set(key, { from, to, why, count: count + (before?.count ?? 0) });
  }

  take(): readonly PolicyRefusal[] {
    const all = [...this.#counts.values()];
    this.#counts.clear();
    return all;
  }
}
