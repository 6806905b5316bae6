/** What containers use, and what their limits do to them. `io/`: the kernel's control groups. */
export type { ControlGroup, KernelCounters } from "./control-group.ts";
export { KillCount } from "./kill-count.ts";
export { Throttling } from "./throttling.ts";
