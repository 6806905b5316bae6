// Three-way merge between the last synced files, the local files and the files in a volume.

import { type Entries, type Entry, plainDirectory } from "./listing.ts";
import { ancestorsOf, parentOf } from "./paths.ts";

/** The current state of a path in a volume. */
export type Found = Pick<Entry, "content" | "mode" | "uid" | "gid"> & {
  readonly kind: Entry["kind"] | "other";
  /** The number of entries in a directory, if known. */
  readonly children?: number;
};

export type Step = {
  /**
   * - `remove`: deletes the path recursively.
   * - `put`: creates or replaces the path.
   * - `adjust`: sets the mode and owner of the existing path.
   */
  readonly kind: "remove" | "put" | "adjust";
  readonly entry: Entry;
};

export type Sides = {
  /** The files of the last sync. */
  readonly base: Entries;
  readonly wanted: Entries;
  /** The volume's state at the paths from {@link pathsToInspect}. */
  readonly found: ReadonlyMap<string, Found>;
};

export type Merge = {
  /** In order. After an interruption, merging again returns the remaining steps. */
  readonly steps: readonly Step[];
  /** Paths that both sides have changed. No step touches them. */
  readonly conflicts: readonly string[];
};

/** Returns the locally changed paths and their ancestors. The rest of the volume is irrelevant. */
export function pathsToLookAt(sides: Omit<Sides, "found">): readonly string[] {
  return [...new Set(changedPaths(sides).flatMap((path) => [...ancestorsOf(path), path]))].sort();
}

/**
 * Plans the steps that apply local changes to a volume and preserve the application's changes.
 * @param mayOverwrite Whether the local version wins at a path that both sides have changed.
 * @param skipped Paths to leave untouched.
 */
export function merge(
  sides: Sides,
  yields: (path: string) => boolean,
  skipped: ReadonlySet<string> = new Set(),
): Merge {
  const merging = new Merging(sides, yields);
  const changed = changedPaths(sides).filter((path) => !skipped.has(path));
  for (const path of changed.toReversed()) merging.takeAway(path);
  merging.spareNeighbours();
  for (const path of changed) merging.bring(path);
  return { steps: merging.steps, conflicts: merging.conflicts.sort() };
}

/** The files and empty directories that a merge deletes or replaces without any conflict. */
export function findLosses(sides: Sides): Record<"deleted" | "replaced", readonly string[]> {
  const { base, wanted, found } = sides;
  const lost = changedPaths(sides).filter((path) => {
    const now = found.get(path);
    if (now === undefined || holdsSomething(now)) return false;
    return isSame(now, base.get(path)) && !isSame(now, wanted.get(path));
  });
  const { deleted = [], replaced = [] } = Object.groupBy(lost, (path) =>
    wanted.get(path)?.kind === base.get(path)?.kind ? "replaced" : "deleted",
  );
  return { deleted, replaced };
}

/** Updates the list of files that the application wrote and the user then copied into the project. */
export function copiedBackAfter(before: readonly string[], sides: Sides): string[] {
  const { base, wanted, found } = sides;
  const paths = new Set(before);
  for (const path of changedPaths(sides)) {
    const entry = wanted.get(path);
    if (isSame(entry, base.get(path))) continue;
    if (entry?.kind === "file" && isSame(entry, found.get(path))) paths.add(path);
    else paths.delete(path);
  }
  return [...paths];
}

/**
 * Returns the merge base after an interrupted sync. Its completed steps would otherwise count as
 * the application's changes, which a rollback does not undo.
 */
export function baseAfter(
  begun: readonly { readonly path: string; readonly entry?: Entry | undefined }[],
  { base, found }: Omit<Sides, "wanted">,
): Entries {
  const after = new Map(base);
  for (const { path, entry } of begun) {
    const now = found.get(path);
    if (!isSame(entry, now)) continue;
    if (entry === undefined || now === undefined) after.delete(path);
    else if (!isSame(entry, base.get(path)) || hasSameAttributes(entry, now))
      after.set(path, entry);
  }
  return after;
}

/**
 * Whether a file was added, changed or removed. Ignores owners: many images `chown` what they only
 * read.
 */
export function isWritten({ base, found }: Omit<Sides, "wanted">): boolean {
  const inner = base.keys().filter((path) => path !== "");
  const children = Map.groupBy(inner, parentOf);
  return base.values().some((entry) => {
    const now = found.get(entry.path);
    return !isSame(entry, now) || (now?.children ?? 0) > (children.get(entry.path)?.length ?? 0);
  });
}

class Merging {
  steps: Step[] = [];
  readonly conflicts: string[] = [];
  readonly #sides: Sides;
  readonly #yields: (path: string) => boolean;
  /** The volume's state after the steps planned so far. */
  readonly #found: Map<string, Found>;

  constructor(sides: Sides, yields: (path: string) => boolean) {
    this.#sides = sides;
    this.#yields = yields;
    this.#found = new Map(sides.found);
  }

  takeAway(path: string): void {
    const [base, found] = [this.#sides.base.get(path), this.#found.get(path)];
    if (this.#sides.wanted.has(path) || base === undefined || found === undefined) return;
    // A directory is kept if the application has added files to it.
    if (isSame(base, found) ? holdsSomething(found) : this.#isRefused(path)) return;
    this.steps.push({ kind: "remove", entry: base });
    const parent = this.#found.get(parentOf(path));
    if (parent?.children === undefined) return;
    this.#found.set(parentOf(path), { ...parent, children: parent.children - 1 });
  }

  /**
   * If a deletion conflicts, cancels all deletions in the enclosing directory that remains. A
   * database seeded from local files would not survive with only the files that it has changed.
   */
  spareNeighbours(): void {
    const { wanted, found } = this.#sides;
    const around = (path: string) => ancestorsOf(path).findLast((each) => wanted.has(each));
    const spared = new Set(this.conflicts.map(around));
    const isSpared = (path: string) => ancestorsOf(path).some((each) => spared.has(each));
    this.steps = this.steps.filter(({ entry }) => !isSpared(entry.path));
    for (const [path, each] of found) {
      if (spared.has(path) || isSpared(path)) this.#found.set(path, each);
    }
  }

  bring(path: string): void {
    const [base, found] = [this.#sides.base.get(path), this.#found.get(path)];
    const wanted = this.#sides.wanted.get(path);
    if (wanted === undefined) return;
    const entry = withAttributesMerged(wanted, base ?? plainDirectory(path), found);
    if (isSame(wanted, base) || isSame(wanted, found)) {
      if (found?.kind !== wanted.kind || hasSameAttributes(entry, found)) return;
      this.steps.push({ kind: "adjust", entry: { ...entry, content: found.content } });
      return;
    }
    const lacking = ancestorsOf(path).filter((each) => this.#found.get(each)?.kind !== "directory");
    const isBlocked = holdsSomething(found) || lacking.some((each) => this.#found.has(each));
    if ((isBlocked || !isSame(base, found)) && this.#isRefused(path)) return;
    for (const each of lacking) this.#put(this.#sides.wanted.get(each) ?? plainDirectory(each));
    this.#put(base === undefined ? wanted : entry);
  }

  #put(entry: Entry): void {
    this.steps.push({ kind: "put", entry });
    this.#found.set(entry.path, entry);
  }

  #isRefused(path: string): boolean {
    if (this.#yields(path)) return false;
    this.conflicts.push(path);
    return true;
  }
}

/** Sorted, so that directories precede their contents. */
function changedPaths({ base, wanted }: Omit<Sides, "found">): readonly string[] {
  const isChanged = (path: string) => {
    const [before, after] = [base.get(path), wanted.get(path)];
    return !(before && after && isSame(before, after) && hasSameAttributes(before, after));
  };
  return [...new Set([...base.keys(), ...wanted.keys()])].filter(isChanged).sort();
}

/** Keeps a mode or owner that the application has set. It needs them, so this is not a conflict. */
function withAttributesMerged(wanted: Entry, base: Entry, found: Found | undefined): Entry {
  if (found?.kind !== wanted.kind) return wanted;
  const merged = (key: "mode" | "uid" | "gid") => (found[key] === base[key] ? wanted : found)[key];
  return { ...wanted, mode: merged("mode"), uid: merged("uid"), gid: merged("gid") };
}

function holdsSomething(found: Found | undefined): boolean {
  return found?.kind === "directory" && found.children !== 0;
}

function isSame(left: Found | undefined, right: Found | undefined): boolean {
  return left?.kind === right?.kind && left?.content === right?.content;
}

function hasSameAttributes(left: Found, right: Found): boolean {
  return left.mode === right.mode && left.uid === right.uid && left.gid === right.gid;
}
