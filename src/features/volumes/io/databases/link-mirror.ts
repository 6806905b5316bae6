// Keeps hard links to the files of a tree in use, so that a backup can read those that are deleted
// meanwhile. They take no room, but share later writes with their originals.

import {
  type BigIntStats,
  chmodSync,
  lchownSync,
  linkSync,
  lstatSync,
  mkdirSync,
  rmSync,
  statSync,
  unlinkSync,
} from "node:fs";
import { dirname } from "node:path";
import { CtimeLog, type LinkHistory } from "./ctime-log.ts";
import { stampOf } from "./tree-listing.ts";
import { listNames, pathIn, pin, requireShallow, unlessReplaced } from "./walk-tree.ts";

export type LinkedTree = {
  readonly root: string;
  /** Where its links are made. */
  readonly links: string;
  /** The paths that get none. */
  readonly except?: readonly string[] | undefined;
  /** Of the backup that restic will compare this one with. */
  readonly history?: LinkHistory | undefined;
};

export type LinkPass = {
  /** A directory that has changed since then may change again without getting other timestamps. */
  readonly settledBeforeMs: number;
  /** If not, the links to deleted files are removed. */
  readonly keepsDeleted: boolean;
};

/** Its files take no memory, since the links are their list. */
type Directory = {
  /** Set if every later change of its entries is certain to change it. */
  stamp?: string | undefined;
  readonly children: Map<string, Directory>;
};

/** The mirror's calls block, so it belongs in a thread of its own. */
export class LinkMirror {
  readonly #tree: LinkedTree;
  readonly #except: ReadonlySet<string>;
  readonly #root: Directory = { children: new Map() };
  readonly #log: CtimeLog;

  constructor(tree: LinkedTree) {
    this.#tree = tree;
    this.#except = new Set(tree.except);
    this.#log = new CtimeLog(tree.history);
    mkdirSync(dirname(tree.links), { recursive: true });
    mkdirSync(tree.links);
  }

  get root(): string {
    return this.#tree.root;
  }

  /** Lists only the directories that have changed. */
  update(pass: LinkPass): void {
    if (!this.#updateDirectory(Buffer.from(this.#tree.root), "", this.#root, pass))
      throw new Error(`${this.#tree.root} is not a directory.`);
  }

  summarize() {
    return { directories: [...listDirectories("", this.#root)], needsCtime: this.#log.needsCtime };
  }

  /** Removes the links to files. */
  release(): LinkHistory {
    const { links } = this.#tree;
    for (const directory of listDirectories("", this.#root)) {
      for (const name of listNames(pathIn(links, directory))) {
        const path = `${directory}/${name}`;
        using file = pin(pathIn(links, path));
        if (file === undefined || file.stats.isDirectory()) continue;
        unlinkSync(pathIn(links, path));
        this.#log.noteRemoval(path, file.stats, statSync(file.path, { bigint: true }));
      }
    }
    return this.#log.toHistory();
  }

  /** Returns false if it is gone. */
  #updateDirectory(at: Buffer, path: string, known: Directory, pass: LinkPass): boolean {
    requireShallow(path);
    using directory = pin(at);
    if (!directory?.stats.isDirectory()) return false;
    const { stats } = directory;
    if (known.stamp !== stampOf(directory)) {
      // The directory may be deleted before its other attributes are copied.
      const own = pathIn(this.#tree.links, path);
      lchownSync(own, Number(stats.uid), Number(stats.gid));
      chmodSync(own, Number(stats.mode));
      this.#updateEntries(directory.path, path, known, pass);
      known.stamp = Number(stats.ctimeMs) < pass.settledBeforeMs ? stampOf(directory) : undefined;
    }
    for (const [name, child] of known.children)
      this.#updateDirectory(pathIn(directory.path, `/${name}`), `${path}/${name}`, child, pass);
    return true;
  }

  /** `children` has exactly the directories among the links, so no write follows a symbolic link. */
  #updateEntries(directory: string, path: string, { children }: Directory, pass: LinkPass): void {
    const { links } = this.#tree;
    const remove = (name: string) => {
      rmSync(pathIn(links, `${path}/${name}`), { recursive: true });
      children.delete(name);
    };
    const names = listNames(directory);
    for (const name of names) {
      const at = pathIn(directory, `/${name}`);
      const stats = inspect(at);
      if (stats === undefined || stats.isSocket() || this.#except.has(`${path}/${name}`)) continue;
      const link = pathIn(links, `${path}/${name}`);
      const present = inspect(link);
      if (stats.isDirectory() ? children.has(name) : present?.ino === stats.ino) continue;
      if (present) remove(name);
      if (stats.isDirectory()) {
        mkdirSync(link);
        children.set(name, { children: new Map() });
      } else {
        unlessReplaced(() => linkSync(at, link));
        const linked = inspect(link);
        if (linked) this.#log.noteLink(`${path}/${name}`, stats, linked);
      }
    }
    if (pass.keepsDeleted) return;
    const current = new Set(names);
    for (const name of listNames(pathIn(links, path))) if (!current.has(name)) remove(name);
  }
}

function inspect(at: Buffer): BigIntStats | undefined {
  return lstatSync(at, { bigint: true, throwIfNoEntry: false });
}

function* listDirectories(path: string, { children }: Directory): Generator<string> {
  yield path;
  for (const [name, child] of children) yield* listDirectories(`${path}/${name}`, child);
}
