// The interface for copying files into and out of containers.

import type { Abortable } from "../../lib/index.ts";

/** Describes a path in a container. */
export type ContainerPathStat = {
  readonly kind: "file" | "folder" | "link" | "other";
  /** For a symlink: the fully resolved absolute path in the container. */
  readonly target?: string | undefined;
  readonly bytes?: number | undefined;
  /** The time of its last change, at the file system's precision. Only for comparisons. */
  readonly modifiedAt?: string | undefined;
};

/**
 * Accesses files in running and stopped containers through the engine, so the image needs no tools.
 * Paths are relative to the container's root. Methods throw {@link RuntimeError}.
 */
export interface ContainerFiles {
  /** Returns undefined if the path does not exist. Does not follow a final symlink. */
  stat(
    containerId: string,
    path: string,
    options: Abortable,
  ): Promise<ContainerPathStat | undefined>;
  /**
   * Streams a tar archive: `/a/b` as `b`, `b/c`, and `/a/b/.` as `./`, `./c`. Throws if it is
   * truncated.
   */
  read(containerId: string, path: string, options: Abortable): AsyncIterable<Uint8Array>;
  /**
   * Extracts a tar archive into an existing directory. Never replaces a file with a directory, or
   * the reverse.
   */
  write(
    containerId: string,
    folder: string,
    options: Abortable & { readonly archive: AsyncIterable<Uint8Array> },
  ): Promise<void>;
}
