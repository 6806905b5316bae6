/** Images without a registry: what one is, which of its layers have to travel, and when it may go. */
export { type ImageRecord, imageRecordSchema, overdue } from "./clean-up.ts";
export { planLayers } from "./layer-plan.ts";
