/**
 * Metrics primitives: resource usage, OOM kills, CPU throttling, request histograms and one hour of
 * history. `io/` reads cgroups and /proc.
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
