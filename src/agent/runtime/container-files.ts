import type { Abortable } from "../../lib/index.ts";

/** What lies at a path in a container. */
export type PathFacts = {
  readonly kind: "file" | "folder" | "link" | "other";
  /** Of a link: the absolute path in the container at which it ends, however many lie between. */
  readonly target?: string | undefined;
};

/**
 * The files of this node's containers, running or not. The engine reads and writes them, so an
 * image needs no program for it. Paths count from the container's root.
 *
 * Failures are {@link RuntimeError}s.
 */
export interface ContainerFiles {
  /** Undefined where nothing lies there. A link at the end of the path is not followed. */
  stat(containerId: string, path: string, options: Abortable): Promise<PathFacts | undefined>;
  /** A tar archive of `/a/b` as `b`, `b/c`; of `/a/b/.` as `./`, `./c`. Throws where it is not whole. */
  read(containerId: string, path: string, options: Abortable): AsyncIterable<Uint8Array>;
  /** Unpacks a tar archive into a folder that is there. No folder replaces a file, nor a file one. */
  write(
    containerId: string,
    folder: string,
    options: Abortable & { readonly archive: AsyncIterable<Uint8Array> },
  ): Promise<void>;
}
