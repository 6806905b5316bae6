/**
 * Metrics primitives: resource usage, OOM kills, CPU throttling, request histograms and one hour of
 * history. `io/` reads cgroups and /proc.
 */
export type { Cgroup, KernelCounters } from "./cgroup.ts";
export {
  historySteps,
  MetricsHistory,
  type MetricsPoint,
  type MetricsSample,
  type SeriesEntry,
  type SeriesKey,
  type SeriesSelection,
  stepMs,
} from "./history.ts";
export { OomKillCounter } from "./oom-kill-counter.ts";
export type { NetworkBytes } from "./processes.ts";
export {
  latencyBoundsMs,
  RequestHistogram,
  type TrafficRow,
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
  toUsageRow,
  type UsageRow,
  type UsageTotals,
  usageBetween,
} from "./usage.ts";
