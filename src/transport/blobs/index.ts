/**
 * Content-addressed blobs that nodes exchange: synced files, configs, image layers and volume
 * copies. The replicated state holds only their digests.
 */
export { fetchSeries, seriesBlobSchema, storeSeries } from "./blob-series.ts";
export { ContentService } from "./content-service.ts";
