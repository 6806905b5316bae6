/** Autoscaling: the leader derives replica counts from the load metrics of all nodes. */
export { type NodeFigures, nodeFiguresSchema, type ServiceFigures } from "./figures.ts";
export { policyOf } from "./need.ts";
export { ScalingLoop } from "./scaling-loop.ts";
export { type SupposedLoad, supposeLoad } from "./suppose.ts";
export { targetsText } from "./texts.ts";
