/**
 * File sync copies local files that a Compose file mounts into volumes, and merges later changes
 * with what the application has written there.
 */
export { hasOnlyPlaceholders, isDatabaseFile, isMassDeletion } from "./data-files.ts";
export { DeliveryError } from "./errors.ts";
export type { Folder } from "./folder.ts";
export { Layout, mountPointsOf, type Place, placeIn, sharersOf, type Use } from "./layout.ts";
export {
  decodeListing,
  type Entries,
  type Entry,
  encodeListing,
  placedAt,
  plainDirectory,
} from "./listing.ts";
export {
  baseAfter,
  copiedBackAfter,
  findLosses,
  isWritten,
  merge,
  pathsToLookAt,
  type Sides,
} from "./merge.ts";
export { ancestorsOf, below, inside, isInnerPath } from "./paths.ts";
