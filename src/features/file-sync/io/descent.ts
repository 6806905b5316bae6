import { constants, type FileHandle, open } from "node:fs/promises";

/** Nor does it wait, should there be a pipe by now. */
export const withoutFollowing = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

/**
 * The way down into a directory that a container can write to, which may put a link in the place of
 * any directory at any moment. Each is therefore opened from the one above it, and what it holds is
 * named by way of its descriptor: that is `openat`, which Node.js does not offer.
 */
export class Descent implements AsyncDisposable {
  readonly #root: string;
  /** The directories of the last path. */
  readonly #open: { readonly name: string; readonly handle: FileHandle }[] = [];

  constructor(root: string) {
    this.#root = root;
  }

  /**
   * A name for `path` of which only the last part can be a link. It holds until a path outside its
   * directory is asked for.
   * @throws `ENOENT` or `ENOTDIR` where one of its directories is none.
   */
  async to(path: string): Promise<string> {
    const names = path.split("/");
    const last = names.pop();
    const differing = this.#open.findIndex(({ name }, depth) => name !== names[depth]);
    if (differing >= 0) await this.#closeFrom(differing);
    for (const name of names.slice(this.#open.length)) {
      const handle = await open(`${this.#here}/${name}`, withoutFollowing | constants.O_DIRECTORY);
      this.#open.push({ name, handle });
    }
    return `${this.#here}/${last}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#closeFrom(0);
  }

  get #here(): string {
    const innermost = this.#open.at(-1);
    return innermost === undefined ? this.#root : pathOf(innermost.handle);
  }

  async #closeFrom(depth: number): Promise<void> {
    for (const { handle } of this.#open.splice(depth)) await handle.close();
  }
}

export function pathOf({ fd }: FileHandle): string {
  return `/proc/self/fd/${fd}`;
}
