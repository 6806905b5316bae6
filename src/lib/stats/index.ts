/**
 * What tasks use, what their limits do to them, and what is asked of services; and the last hour of
 * that. `io/`: the kernel's control groups and /proc.
 */
export type { ControlGroup, KernelCounters } from "./control-group.ts";
export {
  type Entry,
  History,
  historySteps,
  type Point,
  type Sample,
  type Selection,
  type Subject,
  stepMs,
} from "./history.ts";
export { KillCount } from "./kill-count.ts";
export type { Transferred } from "./processes.ts";
export { tickAt, ticksBetween } from "./stopwatch.ts";
export { latencyBoundsMs, Tally, type Traffic, trafficAt, trafficWidth } from "./tally.ts";
export { TaskMeter, type TaskTotals } from "./task-meter.ts";
export { Throttling } from "./throttling.ts";
export { sumOfTraffic, trafficFigures } from "./traffic.ts";
export {
  growthOf,
  sumOfUsage,
  type Totals,
  type Usage,
  usageBetween,
  usageFigures,
  usageOf,
} from "./usage.ts";
