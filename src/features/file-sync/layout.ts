// Maps the local paths that a project mounts to synced volumes.

import { isLocalMount, type MountSpec, type TaskTemplate } from "../../model/spec/index.ts";
import { ancestorsOf, baseName, joinSubpath, relativeWithin } from "./paths.ts";

/** A mount source, resolved on the host that runs the CLI. */
export type ResolvedPath = {
  readonly path: string;
  /** The absolute path, with symlinks resolved. */
  readonly real: string;
  readonly kind: "file" | "directory" | "missing";
};

/** One mount of a local path in one container. */
export type LocalPathUse = {
  readonly local: ResolvedPath;
  readonly target: string;
  readonly readOnly: boolean;
  readonly isImplied: boolean;
  /** The path whose volume contains this one. Undefined if no container writes to it. */
  readonly root: ResolvedPath | undefined;
  /** The container's other mounts inside this one, by real path. */
  readonly covered: ReadonlyMap<string, "file" | "directory">;
};

/**
 * A nested mount point. It must be among the synced files: the engine cannot create it in a
 * read-only mount.
 */
export type MountPoint = {
  readonly path: string;
  readonly kind: "file" | "directory";
  /** No container can see the files beneath it. */
  readonly isHidden: boolean;
};

type LayoutOptions = {
  readonly resolvePath: (path: string) => ResolvedPath;
  /** The paths that any service of the namespace may write to. */
  readonly writable: readonly string[];
  /** Whether the cluster has a volume for exactly this path. */
  readonly hasVolume: (path: string) => boolean;
};

/**
 * Decides which paths of a project become volumes. Nested mounts must see each other's writes, so
 * they share the volume of the outermost writable path. Data never moves, though: a path that
 * already has a volume keeps it, and is mounted inside any path that contains it.
 */
export class SyncLayout {
  readonly #resolvePath: LayoutOptions["resolvePath"];
  /** Innermost first. */
  readonly #roots: readonly ResolvedPath[];
  /** The outermost writable paths of each volume. */
  readonly #outermost: readonly ResolvedPath[];

  constructor({ resolvePath, writable, hasVolume }: LayoutOptions) {
    this.#resolvePath = resolvePath;
    const locals = [...new Set(writable)].sort().map(resolvePath).sort(outermostFirst);
    const roots = locals.flatMap((local) => {
      const known = [...ancestorsOf(local.path).slice(1), local.path].filter(hasVolume);
      return known.map(resolvePath).findLast((each) => contains(each, local)) ?? [];
    });
    for (const local of locals) if (!roots.some((root) => contains(root, local))) roots.push(local);
    this.#roots = roots.sort(outermostFirst).reverse();
    this.#outermost = locals.filter(
      (local, index) =>
        !locals
          .slice(0, index)
          .some(
            (outer) => contains(outer, local) && this.#findRoot(outer) === this.#findRoot(local),
          ),
    );
  }

  /** Returns a container's local mounts, including those implied by nested volumes. */
  listUses({ mounts, values = [] }: TaskTemplate): readonly LocalPathUse[] {
    const own = mounts.filter(isLocalMount);
    const implied = own.flatMap((mount) => this.#listImpliedMounts(mount, mounts));
    return [...own, ...implied].map((mount) => {
      const { source = "", target, readOnly } = mount;
      const local = this.#resolvePath(source);
      const covered = new Map<string, "file" | "directory">();
      const root = this.#findVolumeRoot(local);
      for (const other of [...mounts, ...implied]) {
        const rest = relativeWithin(target, other.target);
        if (!rest) continue;
        const kind =
          other.kind === "bind" ? this.#resolvePath(other.source ?? "").kind : "directory";
        // Only the node knows the type of a host path. Its engine creates the mount point if it
        // can.
        if (kind === "missing" && !isLocalMount(other) && !readOnly) continue;
        covered.set(joinSubpath(local.real, rest), kind === "file" ? kind : "directory");
      }
      for (const value of values) {
        const rest = relativeWithin(target, value.target);
        if (rest) covered.set(joinSubpath(local.real, rest), "file");
      }
      const isImplied = implied.includes(mount);
      return { local, target, readOnly, isImplied, root, covered };
    });
  }

  #listImpliedMounts(mount: MountSpec, all: readonly MountSpec[]): readonly MountSpec[] {
    const local = this.#resolvePath(mount.source ?? "");
    const inner = all.filter(({ target }) => relativeWithin(mount.target, target));
    return this.#outermost.flatMap((top) => {
      const rest = relativeWithin(local.real, top.real);
      if (!rest) return [];
      const target = joinSubpath(mount.target, rest);
      const isCovered = inner.some((each) => relativeWithin(each.target, target) !== undefined);
      return isCovered ? [] : [{ ...mount, source: top.path, target }];
    });
  }

  #findVolumeRoot(local: ResolvedPath): ResolvedPath | undefined {
    return this.#outermost.some((top) => contains(top, local)) ? this.#findRoot(local) : undefined;
  }

  #findRoot(local: ResolvedPath): ResolvedPath | undefined {
    return this.#roots.find((root) => contains(root, local));
  }
}

/** Returns the mounts that see the same files as `use`, including itself. */
export function findSharers<T extends LocalPathUse>(use: T, all: readonly T[]): readonly T[] {
  return use.root === undefined ? [use] : all.filter(({ root }) => root === use.root);
}

/**
 * Returns the nested mount points. All sharers must get the same, or their syncs would undo each
 * other.
 */
export function listMountPoints(
  { local }: LocalPathUse,
  sharers: readonly LocalPathUse[],
): readonly MountPoint[] {
  const points = new Map(sharers.flatMap(({ covered }) => [...covered]));
  return [...points].flatMap(([real, kind]) => {
    const path = relativeWithin(local.real, real);
    if (!path) return [];
    const isHidden = sharers.every((each) =>
      relativeWithin(each.local.real, real) === undefined
        ? relativeWithin(real, each.local.real) === undefined
        : each.covered.keys().some((point) => relativeWithin(point, real) !== undefined),
    );
    return [{ path, kind, isHidden }];
  });
}

/**
 * Returns a path relative to the volume of `root`. A volume is a directory even for a single file.
 */
export function pathInVolume(root: ResolvedPath, local: ResolvedPath): string {
  return root.kind === "file" ? baseName(root.path) : (relativeWithin(root.real, local.real) ?? "");
}

function contains(outer: ResolvedPath, inner: ResolvedPath): boolean {
  return relativeWithin(outer.real, inner.real) !== undefined;
}

function outermostFirst(left: ResolvedPath, right: ResolvedPath): number {
  return left.real.length - right.real.length;
}
