// Three-way merge between the last synced files, the local files and the files in a volume.

import { defaultDirectory, type FileEntries, type FileEntry } from "./listing.ts";
import { ancestorsOf, parentOf } from "./paths.ts";

/** The current state of a path in a volume. */
export type FoundEntry = Pick<FileEntry, "content" | "mode" | "uid" | "gid"> & {
  readonly kind: FileEntry["kind"] | "other";
  /** The number of entries in a directory, if known. */
  readonly children?: number;
  /** Differs after every write to the file. Absent if that cannot be guaranteed. */
  readonly version?: string | undefined;
};

export type SyncStep = {
  /**
   * - `remove`: deletes the path recursively.
   * - `put`: creates or replaces the path.
   * - `adjust`: sets the mode and owner of the existing path.
   */
  readonly kind: "remove" | "put" | "adjust";
  readonly entry: FileEntry;
};

export type MergeSides = {
  /** The files of the last sync. */
  readonly base: FileEntries;
  readonly desired: FileEntries;
  /** The volume's state at the paths from {@link pathsToInspect}. */
  readonly found: ReadonlyMap<string, FoundEntry>;
};

export type MergePlan = {
  /** In order. After an interruption, merging again returns the remaining steps. */
  readonly steps: readonly SyncStep[];
  /** Paths that both sides have changed. No step touches them. */
  readonly conflicts: readonly string[];
};

/** Returns the locally changed paths and their ancestors. The rest of the volume is irrelevant. */
export function pathsToInspect(sides: Omit<MergeSides, "found">): readonly string[] {
  return [...new Set(changedPaths(sides).flatMap((path) => [...ancestorsOf(path), path]))].sort();
}

/**
 * Plans the steps that apply local changes to a volume and preserve the application's changes.
 * @param mayOverwrite Whether the local version wins at a path that both sides have changed.
 * @param skipped Paths to leave untouched.
 */
export function planMerge(
  sides: MergeSides,
  mayOverwrite: (path: string) => boolean,
  skipped: ReadonlySet<string> = new Set(),
): MergePlan {
  const planner = new MergePlanner(sides, mayOverwrite);
  const changed = changedPaths(sides).filter((path) => !skipped.has(path));
  for (const path of changed.toReversed()) planner.planRemoval(path);
  planner.keepConflictSiblings();
  for (const path of changed) planner.planUpdate(path);
  return { steps: planner.steps, conflicts: planner.conflicts.sort() };
}

/** The files and empty directories that a merge deletes or replaces without any conflict. */
export function findLosses(sides: MergeSides): Record<"deleted" | "replaced", readonly string[]> {
  const { base, desired, found } = sides;
  const lost = changedPaths(sides).filter((path) => {
    const current = found.get(path);
    if (current === undefined || isNonEmptyDirectory(current)) return false;
    return isSame(current, base.get(path)) && !isSame(current, desired.get(path));
  });
  const { deleted = [], replaced = [] } = Object.groupBy(lost, (path) =>
    desired.get(path)?.kind === base.get(path)?.kind ? "replaced" : "deleted",
  );
  return { deleted, replaced };
}

/** Updates the list of files that the application wrote and the user then copied into the project. */
export function updateCopiedBack(before: readonly string[], sides: MergeSides): string[] {
  const { base, desired, found } = sides;
  const paths = new Set(before);
  for (const path of changedPaths(sides)) {
    const entry = desired.get(path);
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
export function recoverMergeBase(
  begun: readonly { readonly path: string; readonly entry?: FileEntry | undefined }[],
  { base, found }: Omit<MergeSides, "desired">,
): FileEntries {
  const after = new Map(base);
  for (const { path, entry } of begun) {
    const current = found.get(path);
    if (!isSame(entry, current)) continue;
    if (entry === undefined || current === undefined) after.delete(path);
    else if (!isSame(entry, base.get(path)) || hasSameAttributes(entry, current))
      after.set(path, entry);
  }
  return after;
}

/**
 * Whether a file was added, changed or removed. Ignores owners: many images `chown` what they only
 * read.
 */
export function hasApplicationWrites({ base, found }: Omit<MergeSides, "desired">): boolean {
  const inner = base.keys().filter((path) => path !== "");
  const children = Map.groupBy(inner, parentOf);
  return base.values().some((entry) => {
    const current = found.get(entry.path);
    return (
      !isSame(entry, current) || (current?.children ?? 0) > (children.get(entry.path)?.length ?? 0)
    );
  });
}

class MergePlanner {
  steps: SyncStep[] = [];
  readonly conflicts: string[] = [];
  readonly #sides: MergeSides;
  readonly #mayOverwrite: (path: string) => boolean;
  /** The volume's state after the steps planned so far. */
  readonly #found: Map<string, FoundEntry>;
  readonly #keepsOwners: boolean;

  constructor(sides: MergeSides, mayOverwrite: (path: string) => boolean) {
    this.#sides = sides;
    this.#mayOverwrite = mayOverwrite;
    this.#found = new Map(sides.found);
    this.#keepsOwners = changesOwnerOfData(sides);
  }

  planRemoval(path: string): void {
    const [base, found] = [this.#sides.base.get(path), this.#found.get(path)];
    if (this.#sides.desired.has(path) || base === undefined || found === undefined) return;
    // A directory is kept if the application has added files to it.
    if (isSame(base, found) ? isNonEmptyDirectory(found) : this.#recordConflict(path)) return;
    this.steps.push({ kind: "remove", entry: base });
    const parent = this.#found.get(parentOf(path));
    if (parent?.children === undefined) return;
    this.#found.set(parentOf(path), { ...parent, children: parent.children - 1 });
  }

  /**
   * If a deletion conflicts, cancels all deletions in the enclosing directory that remains. A
   * database seeded from local files would not survive with only the files that it has changed.
   */
  keepConflictSiblings(): void {
    const { desired, found } = this.#sides;
    const remainingAncestor = (path: string) =>
      ancestorsOf(path).findLast((each) => desired.has(each));
    const spared = new Set(this.conflicts.map(remainingAncestor));
    const isSpared = (path: string) => ancestorsOf(path).some((each) => spared.has(each));
    this.steps = this.steps.filter(({ entry }) => !isSpared(entry.path));
    for (const [path, each] of found) {
      if (spared.has(path) || isSpared(path)) this.#found.set(path, each);
    }
  }

  planUpdate(path: string): void {
    const [base, found] = [this.#sides.base.get(path), this.#found.get(path)];
    const desired = this.#findDesired(path);
    if (desired === undefined) return;
    const entry = mergeAttributes(desired, base ?? defaultDirectory(path), found);
    if (isSame(desired, base) || isSame(desired, found)) {
      if (found?.kind !== desired.kind || hasSameAttributes(entry, found)) return;
      this.steps.push({ kind: "adjust", entry: { ...entry, content: found.content } });
      this.#found.set(path, { ...found, mode: entry.mode, uid: entry.uid, gid: entry.gid });
      return;
    }
    const missingParents = ancestorsOf(path).filter(
      (each) => this.#found.get(each)?.kind !== "directory",
    );
    const isBlocked =
      isNonEmptyDirectory(found) || missingParents.some((each) => this.#found.has(each));
    if ((isBlocked || !isSame(base, found)) && this.#recordConflict(path)) return;
    for (const each of missingParents) this.#put(this.#findDesired(each) ?? defaultDirectory(each));
    this.#put(base === undefined ? desired : entry);
  }

  /** A new path that locally has the owner of its directory gets that directory's in the volume. */
  #findDesired(path: string): FileEntry | undefined {
    const { base, desired } = this.#sides;
    const [entry, found] = [desired.get(path), this.#found.get(path)];
    if (entry === undefined) return undefined;
    if (found !== undefined && base.has(path)) {
      // Git stores no modes of directories, so those of another clone mean nothing either.
      const { mode } = found.kind === "directory" && entry.kind === "directory" ? found : entry;
      return this.#keepsOwners ? { ...entry, mode, uid: found.uid, gid: found.gid } : entry;
    }
    const isFirstSync = base.size <= 1 && !this.#sides.found.get("")?.children;
    if (isFirstSync) return entry;
    const parent = parentOf(path);
    const [local, actual] = [desired.get(parent), this.#found.get(parent)];
    const inherits = path !== "" && local && actual && base.has("") && hasSameOwner(entry, local);
    return inherits ? { ...entry, uid: actual.uid, gid: actual.gid } : entry;
  }

  #put(entry: FileEntry): void {
    this.steps.push({ kind: "put", entry });
    this.#found.set(entry.path, entry);
  }

  #recordConflict(path: string): boolean {
    if (this.#mayOverwrite(path)) return false;
    this.conflicts.push(path);
    return true;
  }
}

/**
 * Whether the local files have another owner where the application has written. That comes from a
 * clone of another user: a wanted change would have to include the application's own files.
 */
function changesOwnerOfData({ base, desired, found }: MergeSides): boolean {
  const synced = new Set([...base.keys(), ...desired.keys().filter((path) => found.has(path))]);
  synced.delete("");
  const children = Map.groupBy(synced, parentOf);
  return base.values().some((before) => {
    const { path } = before;
    const [after, current] = [desired.get(path), found.get(path)];
    if (after === undefined || current === undefined || hasSameOwner(before, after)) return false;
    const isRewritten = !isSame(before, current) && !isSame(after, current);
    return isRewritten || (current.children ?? 0) > (children.get(path)?.length ?? 0);
  });
}

/** Sorted, so that directories precede their contents. */
function changedPaths({ base, desired }: Omit<MergeSides, "found">): readonly string[] {
  const isChanged = (path: string) => {
    const [before, after] = [base.get(path), desired.get(path)];
    return !(before && after && isSame(before, after) && hasSameAttributes(before, after));
  };
  return [...new Set([...base.keys(), ...desired.keys()])].filter(isChanged).sort();
}

/** Keeps a mode or owner that the application has set. It needs them, so this is not a conflict. */
function mergeAttributes(
  desired: FileEntry,
  base: FileEntry,
  found: FoundEntry | undefined,
): FileEntry {
  if (found?.kind !== desired.kind) return desired;
  const pick = (key: "mode" | "uid" | "gid") => (found[key] === base[key] ? desired : found)[key];
  return { ...desired, mode: pick("mode"), uid: pick("uid"), gid: pick("gid") };
}

function isNonEmptyDirectory(found: FoundEntry | undefined): boolean {
  return found?.kind === "directory" && found.children !== 0;
}

function isSame(left: FoundEntry | undefined, right: FoundEntry | undefined): boolean {
  return left?.kind === right?.kind && left?.content === right?.content;
}

function hasSameAttributes(left: FoundEntry, right: FoundEntry): boolean {
  return left.mode === right.mode && hasSameOwner(left, right);
}

function hasSameOwner(left: FoundEntry, right: FoundEntry): boolean {
  return left.uid === right.uid && left.gid === right.gid;
}
