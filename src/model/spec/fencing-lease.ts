import { stopTimeMs } from "./pod.ts";
import type { ServiceSpec, TaskTemplate } from "./service-spec.ts";

/**
 * Lease timing for fencing. A node runs a fenced task only while it holds a lease. Each successful
 * renewal extends the lease, measured on the node's monotonic clock from when the request was sent.
 * The leader first commits the task's stop, then waits one lease period before it starts a
 * replacement.
 */

/** How long a node must be marked failed before the leader stops its fenced tasks. */
export const fenceNoticeMs = 5_000;
/**
 * A node has its task stopped this long before the lease ends, to allow for slow engines and
 * clocks.
 */
export const fenceMarginMs = 3_000;
/** How long renewals may fail, as during an election, before the node starts stopping the task. */
const fenceSlackMs = 12_000;

/** The minimum of `x-failover.after`, excluding the container's stop time. */
export const minFenceAfterMs = fenceNoticeMs + fenceMarginMs + fenceSlackMs;

/** The lease duration, or undefined for a service without fencing. */
export function leaseMs({ failover }: Pick<ServiceSpec, "failover">): number | undefined {
  if (failover?.isFenced !== true || failover.afterMs === undefined) return undefined;
  return failover.afterMs - fenceNoticeMs;
}

/** The shortest lease within which a task can ride out an election and still stop gracefully. */
export function minLeaseMs(template: TaskTemplate): number {
  // The containers of a sandbox share one grace period.
  const stopMs = template.sandbox ? template.stopGracePeriodMs : stopTimeMs(template);
  return fenceSlackMs + stopMs + fenceMarginMs;
}

/** The part of a lease that is reserved for a graceful stop. A short lease cuts the stop short. */
export function fencedStopMs(template: TaskTemplate | undefined, lease: number): number {
  const usedMs = Math.min(lease, template ? minLeaseMs(template) : lease);
  return Math.max(0, usedMs - fenceSlackMs - fenceMarginMs);
}
