/**
 * File sync copies local files that a Compose file mounts into volumes, and merges later changes
 * with what the application has written there.
 */
export { hasOnlyPlaceholders, isDatabaseFile, isMassDeletion } from "./data-files.ts";
export { FileSyncError } from "./errors.ts";
export {
  findSharers,
  type LocalPathUse,
  listMountPoints,
  pathInVolume,
  type ResolvedPath,
  SyncLayout,
} from "./layout.ts";
export {
  defaultDirectory,
  type FileEntries,
  type FileEntry,
  indexEntries,
} from "./listing.ts";
export {
  findLosses,
  hasApplicationWrites,
  type MergeSides,
  pathsToInspect,
  planMerge,
  recoverMergeBase,
  updateCopiedBack,
} from "./merge.ts";
export { ancestorsOf, isInnerPath, joinSubpath, relativeWithin } from "./paths.ts";
export type { VolumeFolder } from "./volume-folder.ts";
