// Bounds on service spec values, shared by the schemas and the Compose compiler.

/** Maximum number of containers in a pod, excluding the main container. */
export const maxPodContainers = 20;

/** The start of the ephemeral port range. UDP clients in this range look like servers. */
export const firstEphemeralPort = 32_768;

/** Priorities range from `-maxPriority` to `maxPriority`. */
export const maxPriority = 1_000;

/** Upper bound of `x-autoscale.max`. */
export const maxAutoscaleReplicas = 10_000;
export const maxCpuPercent = 1_000;
export const minAutoscaleMs = 1_000;
/** Bounded because the leader keeps metrics for a whole window. */
export const maxWindowMs = 3_600_000;
/** Stays below the proxy's one-minute idle timeout for clients. */
export const maxHoldMs = 55_000;

/** The kernel's minimum CFS quota is one hundredth of its period. */
const minCpuLimitMillis = 10;

/** Clamps a CPU limit to the range that the node's engine accepts. */
export function clampCpuLimit(capacityMillis: number, requestedMillis: number): number {
  return Math.max(minCpuLimitMillis, Math.min(requestedMillis, capacityMillis));
}

export const balanceStrategies = ["least-loaded", "round-robin"] as const;
export const balanceLocalities = ["node", "zone"] as const;

/** The scheduler visits every completion of a running job in each pass. */
export const maxJobCompletions = 10_000;

/** The most times in the schedule of one job. */
export const maxScheduleTimes = 20;
