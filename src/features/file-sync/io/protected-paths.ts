// Finds the files that a sync must not delete or replace without approval.

import type { Abortable } from "../../../lib/index.ts";
import {
  ancestorsOf,
  findLosses,
  hasApplicationWrites,
  hasOnlyPlaceholders,
  isDatabaseFile,
  type MergeSides,
  type VolumeFolder,
} from "../index.ts";
import type { VolumeSyncState } from "./sync-state.ts";

type Options = Abortable & {
  readonly within: string;
  /** Protects against deletion even if the application has written nothing. */
  readonly isGuarded: boolean;
};

/**
 * The paths that a sync may delete or replace only with approval, because the volume may have the
 * only copy. Edits to other files pass, so that a configuration can be changed and rolled back.
 */
export async function findProtectedPaths(
  { folder, syncState }: { readonly folder: VolumeFolder; readonly syncState: VolumeSyncState },
  sides: MergeSides,
  { within, isGuarded, signal }: Options,
): Promise<readonly string[]> {
  const { base, desired } = sides;
  const { deleted, replaced } = findLosses(sides);
  const copiedBack = new Set(syncState.copiedBack);
  const isEmptied = (path: string) => path === within && desired.get(path)?.bytes === undefined;
  const data = replaced.filter(
    (path) => copiedBack.has(path) || isDatabaseFile(path) || isEmptied(path),
  );
  if (deleted.length === 0) return data;
  const holdsData =
    isGuarded ||
    copiedBack.size > 0 ||
    hasOnlyPlaceholders(desired.values()) ||
    base.keys().some(isDatabaseFile) ||
    hasApplicationWrites({
      base,
      found: await folder.inspect([...ancestorsOf(within), ...base.keys()], { signal }),
    });
  return holdsData ? [...deleted, ...data].sort() : data;
}
