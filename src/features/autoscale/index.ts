/** Autoscaling: the leader derives replica counts from the load metrics of all nodes. */

export { formatScalingPolicy } from "./format.ts";
export {
  type NodeLoadReport,
  nodeLoadReportSchema,
  type ServiceLoadReport,
} from "./load-report.ts";
export { resolveScalingPolicy } from "./policy.ts";
export { ScalingLoop } from "./scaling-loop.ts";
export { type SimulatedLoad, simulateLoad } from "./simulate-load.ts";
