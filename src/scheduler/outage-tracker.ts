import type { NodeId } from "../lib/index.ts";
import { filterIndex } from "../lib/map-index.ts";
import type { Member, NodeReport, Observations } from "../model/state/index.ts";

const unreachable = filterIndex<NodeId, Member>(
  ({ status }) => status === "suspect" || status === "failed",
);
const withoutEngine = filterIndex<NodeId, NodeReport>(
  ({ isEngineSilent }) => isEngineSilent === true,
);

/**
 * Tracks how long this leader has seen each node as suspect or failed, or its engine as
 * unresponsive. It uses the monotonic clock, and a new leader starts from zero.
 */
export class OutageTracker {
  readonly #sinceMs = new Map<NodeId, number>();

  /** Returns the durations in ms. Call it on every change of the observations. */
  ages({ members, reports }: Observations, monotonicMs: number): ReadonlyMap<NodeId, number> {
    const ages = new Map<NodeId, number>();
    for (const id of [...unreachable(members).keys(), ...withoutEngine(reports).keys()]) {
      if (!members.has(id)) continue;
      const sinceMs = this.#sinceMs.get(id) ?? monotonicMs;
      this.#sinceMs.set(id, sinceMs);
      ages.set(id, monotonicMs - sinceMs);
    }
    for (const id of this.#sinceMs.keys()) if (!ages.has(id)) this.#sinceMs.delete(id);
    return ages;
  }
}
