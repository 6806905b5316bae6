// The part of `skein plan` that only clusters with protected volumes load.

export { simulateGroups } from "./simulate-groups.ts";
export { listVolumeOutcomes } from "./volume-outcomes.ts";
