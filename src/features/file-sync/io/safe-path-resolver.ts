// Resolves paths in a container-writable directory without following symlinks.

import { constants } from "node:fs/promises";
import { type OpenFile, openFile } from "../../../lib/io/open-file.ts";

/** `O_NONBLOCK` avoids hanging if the path has been replaced by a FIFO. */
export const noFollowFlags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

/**
 * Emulates `openat`, which Node.js lacks. A container may replace any directory with a symlink at
 * any moment, so each directory is opened from its parent, and its entries are addressed through
 * its descriptor.
 */
export class SafePathResolver implements AsyncDisposable {
  readonly #root: string;
  /** The open directories of the last resolved path. */
  readonly #open: { readonly name: string; readonly handle: OpenFile }[] = [];

  constructor(root: string) {
    this.#root = root;
  }

  /**
   * Returns a path in which only the last segment can be a symlink. It is valid until a path
   * outside its directory is resolved.
   * @throws `ENOENT` or `ENOTDIR` if an ancestor is not a directory.
   */
  async resolve(path: string): Promise<string> {
    const names = path.split("/");
    const last = names.pop();
    const differing = this.#open.findIndex(({ name }, depth) => name !== names[depth]);
    if (differing >= 0) await this.#closeFrom(differing);
    for (const name of names.slice(this.#open.length)) {
      const handle = await openFile(
        `${this.#current}/${name}`,
        noFollowFlags | constants.O_DIRECTORY,
      );
      this.#open.push({ name, handle });
    }
    return `${this.#current}/${last}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#closeFrom(0);
  }

  get #current(): string {
    const innermost = this.#open.at(-1);
    return innermost === undefined ? this.#root : descriptorPath(innermost.handle);
  }

  async #closeFrom(depth: number): Promise<void> {
    for (const { handle } of this.#open.splice(depth)) await handle.close();
  }
}

export function descriptorPath({ fd }: OpenFile): string {
  return `/proc/self/fd/${fd}`;
}
