/** Autoscaling: the leader derives replica counts from the load metrics of all nodes. */
export { type NodeLoadReport, nodeLoadReportSchema, type ServiceLoadReport } from "./figures.ts";
export { resolveScalingPolicy } from "./need.ts";
export { ScalingLoop } from "./scaling-loop.ts";
export { type SimulatedLoad, simulateLoad } from "./suppose.ts";
export { formatScalingPolicy } from "./texts.ts";
