/** Scale on demand: the figures of all nodes become a number of replicas (leader only). */
export { type NodeFigures, nodeFiguresSchema, type ServiceFigures } from "./figures.ts";
export { policyOf } from "./need.ts";
export { ScalingLoop } from "./scaling-loop.ts";
export { type SupposedLoad, supposeLoad } from "./suppose.ts";
export { targetsText } from "./texts.ts";
