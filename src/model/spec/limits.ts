// Bounds on service spec values, shared by the schemas and the Compose compiler.

/** Maximum number of containers in a pod, excluding the main container. */
export const maxPodContainers = 20;

/** Priorities range from `-maxPriority` to `maxPriority`. */
export const maxPriority = 1_000;

/** Upper bound of `x-autoscale.max`. */
export const maxAutoscaled = 10_000;
export const maxCpuPercent = 1_000;
export const leastAutoscaleMs = 1_000;
/** Bounded because the leader keeps metrics for a whole window. */
export const maxWindowMs = 3_600_000;
/** Stays below the proxy's one-minute idle timeout for clients. */
export const maxHoldMs = 55_000;

/** The kernel's minimum CFS quota is one hundredth of its period. */
const leastCpuLimitMillis = 10;

/** Clamps a CPU limit to the range that the node's engine accepts. */
export function cpuLimitOn(capacityMillis: number, wantedMillis: number): number {
  return Math.max(leastCpuLimitMillis, Math.min(wantedMillis, capacityMillis));
}

export const balanceStrategies = ["least-loaded", "round-robin"] as const;
