import type { NodeId } from "../lib/index.ts";
import type { Observations } from "../model/state/index.ts";

/**
 * Tracks how long this leader has seen each node as suspect or failed, or its engine as
 * unresponsive. It uses the monotonic clock, and a new leader starts from zero.
 */
export class OutageTracker {
  readonly #sinceMs = new Map<NodeId, number>();

  /** Returns the durations in ms. Call it on every change of the observations. */
  ages({ members, reports }: Observations, monotonicMs: number): ReadonlyMap<NodeId, number> {
    const ages = new Map<NodeId, number>();
    for (const [id, { status }] of members) {
      const isSilent = status === "suspect" || status === "failed";
      if (!isSilent && reports.get(id)?.isEngineSilent !== true) continue;
      const sinceMs = this.#sinceMs.get(id) ?? monotonicMs;
      this.#sinceMs.set(id, sinceMs);
      ages.set(id, monotonicMs - sinceMs);
    }
    for (const id of this.#sinceMs.keys()) if (!ages.has(id)) this.#sinceMs.delete(id);
    return ages;
  }

  reset(): void {
    this.#sinceMs.clear();
  }
}
