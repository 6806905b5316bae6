import type { TaskId } from "../lib/index.ts";
import { type ClusterState, stoppedTasks } from "../model/state/index.ts";
import { leaseExtensionMs } from "../model/state/task-lease.ts";

/**
 * Tracks how long this leader has seen each fenced task as stopped. The elapsed lease must never be
 * overestimated, so it counts on the monotonic clock from when the leader saw the commit. A new
 * leader starts from zero.
 */
export class FencedStopTracker {
  readonly #sinceMs = new Map<TaskId, number>();

  /** Returns the durations in ms, less any extension. Call it for every newly committed state. */
  ages(state: ClusterState, monotonicMs: number): ReadonlyMap<TaskId, number> {
    const { tasks, services } = state;
    const ages = new Map<TaskId, number>();
    for (const task of stoppedTasks({ tasks }).values()) {
      if (!task.claimLeaseMs && !services.get(task.service)?.spec.failover?.isFenced) continue;
      const sinceMs = this.#sinceMs.get(task.id) ?? monotonicMs;
      this.#sinceMs.set(task.id, sinceMs);
      ages.set(task.id, monotonicMs - sinceMs - leaseExtensionMs(state, task.nodeId));
    }
    for (const id of this.#sinceMs.keys()) if (!ages.has(id)) this.#sinceMs.delete(id);
    return ages;
  }
}
