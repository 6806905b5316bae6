/** Of one pod, besides its main container. */
export const maxPodContainers = 20;

/** Priorities lie between this and its negative. */
export const maxPriority = 1_000;

/** Of `x-autoscale`. */
export const maxAutoscaled = 10_000;
export const maxCpuPercent = 1_000;
export const leastAutoscaleMs = 1_000;
/** The leader keeps figures for as long as a window lasts. */
export const maxWindowMs = 3_600_000;
/** The proxy gives up on a client that has been silent for a minute. */
export const maxHoldMs = 55_000;

/** The kernel knows no shorter quota than a hundredth of its period. */
const leastCpuLimitMillis = 10;

/** The limit nearest to the wanted one that a machine can set: its engine refuses any other. */
export function cpuLimitOn(capacityMillis: number, wantedMillis: number): number {
  return Math.max(leastCpuLimitMillis, Math.min(wantedMillis, capacityMillis));
}

export const balanceStrategies = ["least-loaded", "round-robin"] as const;
