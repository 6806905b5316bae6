/** Images without a registry: what one is, which of its layers have to travel, and when it may go. */
export { type ImageRecord, imageRecordSchema, overdue } from "./clean-up.ts";
export type { ImageFacts, ImageStore } from "./image-store.ts";
export { planLayers } from "./layer-plan.ts";
export { type Layer, type Parcel, parcelSchema, piecesOf } from "./parcel.ts";
export { runsOn } from "./platform.ts";
