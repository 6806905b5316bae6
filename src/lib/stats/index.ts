/**
 * Metrics primitives: resource usage, OOM kills, CPU throttling, request histograms and one hour of
 * history. `io/` reads cgroups and /proc.
 */
export type { Cgroup, KernelCounters } from "./cgroup.ts";
export {
  type Entry,
  historySteps,
  MetricsHistory,
  type Point,
  type Sample,
  type Selection,
  type SeriesKey,
  stepMs,
} from "./history.ts";
export { OomKillCounter } from "./oom-kill-counter.ts";
export type { NetworkBytes } from "./processes.ts";
export {
  latencyBoundsMs,
  RequestHistogram,
  type Traffic,
  trafficOffsets,
  trafficWidth,
} from "./request-histogram.ts";
export { tickAt, ticksBetween } from "./stopwatch.ts";
export { TaskMeter, type TaskTotals } from "./task-meter.ts";
export { ThrottlingMeter } from "./throttling.ts";
export { summarizeTraffic, sumTraffic } from "./traffic.ts";
export {
  counterIncrease,
  summarizeUsage,
  sumUsage,
  type Totals,
  toUsageRow,
  type Usage,
  usageBetween,
} from "./usage.ts";
