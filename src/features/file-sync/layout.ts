// Maps the local paths that a project mounts to synced volumes.

import { isLocalMount, type MountSpec, type TaskTemplate } from "../../model/spec/index.ts";
import { ancestorsOf, below, inside, nameOf } from "./paths.ts";

/** A mount source, resolved on the host that runs the CLI. */
export type Place = {
  readonly path: string;
  /** The absolute path, with symlinks resolved. */
  readonly real: string;
  readonly kind: "file" | "directory" | "missing";
};

/** One mount of a local path in one container. */
export type Use = {
  readonly place: Place;
  readonly target: string;
  readonly readOnly: boolean;
  readonly isImplied: boolean;
  /** The path whose volume contains this one. Undefined if no container writes to it. */
  readonly root: Place | undefined;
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

type Surroundings = {
  readonly placeOf: (path: string) => Place;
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
export class Layout {
  readonly #placeOf: Surroundings["placeOf"];
  /** Innermost first. */
  readonly #roots: readonly Place[];
  /** The outermost writable paths of each volume. */
  readonly #tops: readonly Place[];

  constructor({ placeOf, writable, hasVolume }: Surroundings) {
    this.#placeOf = placeOf;
    const places = [...new Set(writable)].sort().map(placeOf).sort(outermostFirst);
    const roots = places.flatMap((place) => {
      const known = [...ancestorsOf(place.path).slice(1), place.path].filter(hasVolume);
      return known.map(placeOf).findLast((each) => holds(each, place)) ?? [];
    });
    for (const place of places) if (!roots.some((root) => holds(root, place))) roots.push(place);
    this.#roots = roots.sort(outermostFirst).reverse();
    this.#tops = places.filter(
      (place, index) =>
        !places
          .slice(0, index)
          .some((outer) => holds(outer, place) && this.#rootOf(outer) === this.#rootOf(place)),
    );
  }

  /** Returns a container's local mounts, including those implied by nested volumes. */
  usesOf({ mounts, values = [] }: TaskTemplate): readonly Use[] {
    const own = mounts.filter(isLocalMount);
    const implied = own.flatMap((mount) => this.#impliedBy(mount, mounts));
    return [...own, ...implied].map((mount) => {
      const { source = "", target, readOnly } = mount;
      const place = this.#placeOf(source);
      const covered = new Map<string, "file" | "directory">();
      const root = this.#volumeOf(place);
      for (const other of [...mounts, ...implied]) {
        const rest = inside(target, other.target);
        if (!rest) continue;
        const kind = other.kind === "bind" ? this.#placeOf(other.source ?? "").kind : "directory";
        // Only the node knows the type of a host path. Its engine creates the mount point if it
        // can.
        if (kind === "missing" && !isLocalMount(other) && !readOnly) continue;
        covered.set(below(place.real, rest), kind === "file" ? kind : "directory");
      }
      for (const value of values) {
        const rest = inside(target, value.target);
        if (rest) covered.set(below(place.real, rest), "file");
      }
      const isImplied = implied.includes(mount);
      return { place, target, readOnly, isImplied, root, covered };
    });
  }

  #impliedBy(mount: MountSpec, all: readonly MountSpec[]): readonly MountSpec[] {
    const place = this.#placeOf(mount.source ?? "");
    const inner = all.filter(({ target }) => inside(mount.target, target));
    return this.#tops.flatMap((top) => {
      const rest = inside(place.real, top.real);
      if (!rest) return [];
      const target = below(mount.target, rest);
      const isCovered = inner.some((each) => inside(each.target, target) !== undefined);
      return isCovered ? [] : [{ ...mount, source: top.path, target }];
    });
  }

  #volumeOf(place: Place): Place | undefined {
    return this.#tops.some((top) => holds(top, place)) ? this.#rootOf(place) : undefined;
  }

  #rootOf(place: Place): Place | undefined {
    return this.#roots.find((root) => holds(root, place));
  }
}

/** Returns the mounts that see the same files as `use`, including itself. */
export function sharersOf<Each extends Use>(use: Each, all: readonly Each[]): readonly Each[] {
  return use.root === undefined ? [use] : all.filter(({ root }) => root === use.root);
}

/**
 * Returns the nested mount points. All sharers must get the same, or their syncs would undo each
 * other.
 */
export function mountPointsOf({ place }: Use, sharers: readonly Use[]): readonly MountPoint[] {
  const points = new Map(sharers.flatMap(({ covered }) => [...covered]));
  return [...points].flatMap(([real, kind]) => {
    const path = inside(place.real, real);
    if (!path) return [];
    const isHidden = sharers.every((each) =>
      inside(each.place.real, real) === undefined
        ? inside(real, each.place.real) === undefined
        : each.covered.keys().some((point) => inside(point, real) !== undefined),
    );
    return [{ path, kind, isHidden }];
  });
}

/**
 * Returns a path relative to the volume of `root`. A volume is a directory even for a single file.
 */
export function placeIn(root: Place, place: Place): string {
  return root.kind === "file" ? nameOf(root.path) : (inside(root.real, place.real) ?? "");
}

function holds(outer: Place, inner: Place): boolean {
  return inside(outer.real, inner.real) !== undefined;
}

function outermostFirst(left: Place, right: Place): number {
  return left.real.length - right.real.length;
}
