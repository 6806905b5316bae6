/**
 * Bytes that machines hand each other, known by their digest: delivered files, configs, layers of
 * images, copies of volumes. The agreed state holds digests only.
 */
export { Content } from "./content.ts";
