// The interface through which file sync reads and changes the files of a volume.

import type { Abortable } from "../../lib/index.ts";
import type { FileEntry } from "./listing.ts";
import type { FoundEntry, SyncStep } from "./merge.ts";

export type ApplyStepsOptions = Abortable & {
  readonly readBytes: (file: FileEntry) => Promise<Uint8Array>;
  /** The volume holds a single file, which containers mount directly. */
  readonly isFile: boolean;
};

/** Access to the files of one volume. Implementations never follow a symlink onto the host. */
export interface VolumeFolder {
  /** Changes when the volume is removed and recreated, if that can be detected. */
  readonly identity: string;
  /** The volume's path as the engine sees it. */
  readonly mountpoint: string;
  /** Returns the state of the paths that exist. `paths` must include the ancestors of each path. */
  inspect(paths: readonly string[], options: Abortable): Promise<ReadonlyMap<string, FoundEntry>>;
  /** Returns the steps that {@link apply} cannot perform. */
  unsupported(steps: readonly SyncStep[]): readonly SyncStep[];
  apply(steps: readonly SyncStep[], options: ApplyStepsOptions): Promise<void>;
  /**
   * Calls `listener` when the paths may have been written. Returns undefined if they cannot be
   * watched.
   */
  watch(paths: readonly string[], listener: () => void): Promise<Disposable | undefined>;
}
