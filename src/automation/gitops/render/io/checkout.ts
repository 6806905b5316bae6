// File access that is rooted in one commit.

import { hash } from "node:crypto";
import { chmodSync, readFileSync, symlinkSync, unlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { maxRepositoryEntries } from "../limits.ts";
import { RenderError, renderFailure } from "../rendered.ts";
import type { TreeEntry } from "./git.ts";

const modes = { directory: "040000", link: "120000", submodule: "160000" };
/** The limits of Linux. */
const maxLinkDepth = 40;
const maxLinkLength = 4_095;
const maxLfsPointerBytes = 1_024;

/** Like `join`, but keeps a path that starts at the node's root or home, so that it is refused. */
export function joinPath(directory: string, path: string): string {
  return /^[/~]/.test(path) ? path : join(directory, path);
}

/**
 * Resolves paths in Git's listing of the commit, never on the node, so that not even an error
 * depends on the node's files. Paths are relative to the repository, whose own path is `.`.
 *
 * On disk, only the links that stay inside the repository exist as links. Code that is given a
 * checked path therefore cannot leave the checkout, even if it follows links.
 */
export class Checkout {
  readonly root: string;
  readonly #entries: ReadonlyMap<string, TreeEntry>;
  readonly #children: ReadonlyMap<string, readonly TreeEntry[]>;
  readonly #links: ReadonlyMap<string, string>;

  /** Takes the result of `fetchCommit`, and creates its links. */
  constructor(root: string, entries: readonly TreeEntry[]) {
    this.root = root;
    this.#entries = new Map(entries.map((entry) => [entry.path, entry]));
    if (this.#entries.size < entries.length)
      throw renderFailure("The commit has two files of one name. Rename one of them.");
    this.#children = Map.groupBy(entries, ({ path }) => dirname(path));
    this.#links = new Map(
      entries
        .filter(
          ({ mode, size, isPathLossy }) =>
            mode === modes.link && size <= maxLinkLength && !isPathLossy,
        )
        .map(({ path }) => [path, readFileSync(join(root, path), "utf8")]),
    );
    chmodSync(root, 0o755);
    for (const [path, target] of this.#links) {
      if (this.#follow(path) === undefined) continue;
      unlinkSync(join(root, path));
      symlinkSync(target, join(root, path));
    }
  }

  /** Returns the path without links. It need not exist. @throws RenderError if it is unusable. */
  resolve(path: string): string {
    const real = /^[/~]/.test(path) ? undefined : this.#follow(join(path));
    if (real === undefined)
      throw unusable(
        path,
        "is outside the repository, or a link that does not resolve inside it. Use a relative path to a committed file",
      );
    for (let at = real; at !== "."; at = dirname(at)) {
      if (this.#entries.get(at)?.mode === modes.submodule)
        throw unusable(
          at,
          "is a submodule, which a source does not fetch. Commit its files, as with git subtree",
        );
    }
    if (this.#isLfsPointer(real))
      throw unusable(
        path,
        "is stored in Git LFS, which a source does not fetch. Commit the file itself",
      );
    return real;
  }

  kindOf(path: string): "file" | "directory" | undefined {
    const real = this.resolve(path);
    const mode = real === "." ? modes.directory : this.#entries.get(real)?.mode;
    if (mode === undefined) return undefined;
    return mode === modes.directory ? "directory" : "file";
  }

  read(path: string): Buffer {
    const kind = this.kindOf(path);
    if (kind === "file") return readFileSync(join(this.root, this.resolve(path)));
    throw unusable(
      path,
      `${kind ? "is a directory" : "does not exist in this commit"}. Commit the file, or correct the path`,
    );
  }

  /** The relative paths of everything but directories below a directory. Links are not followed. */
  list(directory: string): readonly string[] {
    const real = this.resolve(directory);
    const walk = (at: string): readonly string[] =>
      (this.#children.get(at) ?? []).flatMap(({ path, mode }) =>
        mode === modes.directory ? walk(path) : path,
      );
    return walk(real).map((path) => (real === "." ? path : path.slice(real.length + 1)));
  }

  /** Like {@link list}, but follows links to directories. Refuses submodules and links that leave. */
  listFiles(directory: string, isIncluded = (_name: string) => true): readonly string[] {
    const pending = [...this.list(directory)];
    const files: string[] = [];
    for (const name of pending) {
      if (pending.length > maxRepositoryEntries)
        throw unusable(directory, "has links that form a loop. Remove them");
      if (!isIncluded(name)) continue;
      const path = `./${join(directory, name)}`;
      const isRegular = this.#entries.get(join(path))?.mode.startsWith("100");
      if (isRegular || this.kindOf(path) !== "directory") files.push(name);
      else pending.push(...this.list(path).map((inner) => join(name, inner)));
    }
    return files;
  }

  /** The path of the first of these files that exists. */
  findFile(directory: string, names: readonly string[]): string | undefined {
    return names.map((name) => join(directory, name)).find((path) => this.kindOf(path) === "file");
  }

  /** Digests the names, modes and contents of a file or directory, and checks that all are usable. */
  digest(path: string, isIncluded = (_name: string) => true): string {
    const real = this.resolve(path);
    const names = this.kindOf(path) === "file" ? [""] : this.list(path).filter(isIncluded);
    const listing = names.map((name) => {
      this.resolve(`./${join(real, name)}`);
      const { mode, objectId } = this.#entries.get(join(real, name)) ?? {};
      return [name, mode, objectId];
    });
    return hash("sha256", JSON.stringify(listing));
  }

  /** Resolves as the kernel does. Undefined if any step leaves the repository, or for a loop. */
  #follow(path: string): string | undefined {
    const rest = path.split("/");
    let at = ".";
    let depth = 0;
    for (let name = rest.shift(); name !== undefined; name = rest.shift()) {
      if (name === ".." && !this.#entries.has(at)) return undefined;
      const next = join(at, name);
      if (this.#entries.get(next)?.mode !== modes.link) {
        at = next;
        continue;
      }
      const target = this.#links.get(next) ?? "";
      if (!/^[^/\0][^\0]*$/.test(target) || ++depth > maxLinkDepth) return undefined;
      rest.unshift(...target.split("/"));
    }
    return at;
  }

  #isLfsPointer(real: string): boolean {
    const size = this.#entries.get(real)?.size ?? 0;
    if (size === 0 || size >= maxLfsPointerBytes) return false;
    return readFileSync(join(this.root, real), "utf8").startsWith(
      "version https://git-lfs.github.com/spec/",
    );
  }
}

function unusable(path: string, problem: string): RenderError {
  return renderFailure(`${path} ${problem}.`);
}

/** Adds the place that refers to a path to the errors about it. */
export function withPlace<T>(place: string, access: () => T): T {
  try {
    return access();
  } catch (error) {
    throw error instanceof RenderError
      ? new RenderError(error.code, `${place}: ${error.message}`)
      : error;
  }
}
