/** Image distribution without a registry: identity, layer reuse and garbage collection. */
export { type ImageRecord, imageRecordSchema, selectExpiredImages } from "./gc-policy.ts";
export { planLayers } from "./layer-plan.ts";
