// The interface through which file sync reads and changes the files of a volume.

import type { Abortable } from "../../lib/index.ts";
import type { Entry } from "./listing.ts";
import type { Found, Step } from "./merge.ts";

export type ChangeOptions = Abortable & {
  readonly bytesOf: (file: Entry) => Promise<Uint8Array>;
  /** The volume holds a single file, which containers mount directly. */
  readonly isFile: boolean;
};

/** Access to the files of one volume. Implementations never follow a symlink onto the host. */
export interface Folder {
  /** Changes when the volume is removed and recreated, if that can be detected. */
  readonly identity: string;
  /** The volume's path as the engine sees it. */
  readonly mountpoint: string;
  /** Returns the state of the paths that exist. `paths` must include the ancestors of each path. */
  look(paths: readonly string[], options: Abortable): Promise<ReadonlyMap<string, Found>>;
  /** Returns the steps that {@link apply} cannot perform. */
  impossible(steps: readonly Step[]): readonly Step[];
  change(steps: readonly Step[], options: ChangeOptions): Promise<void>;
  /**
   * Calls `listener` when the paths may have been written. Returns undefined if they cannot be
   * watched.
   */
  watch(paths: readonly string[], listener: () => void): Promise<Disposable | undefined>;
}
