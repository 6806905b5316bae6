/** Of one pod, besides its main container. */
export const maxPodContainers = 20;

/** Priorities lie between this and its negative. */
export const maxPriority = 1_000;

/** The kernel knows no shorter quota than a hundredth of its period. */
const leastCpuLimitMillis = 10;

/** The limit nearest to the wanted one that a machine can set: its engine refuses any other. */
export function cpuLimitOn(capacityMillis: number, wantedMillis: number): number {
  return Math.max(leastCpuLimitMillis, Math.min(wantedMillis, capacityMillis));
}
