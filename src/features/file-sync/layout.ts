import { isLocalMount, type MountSpec, type TaskTemplate } from "../../model/spec/index.ts";
import { ancestorsOf, below, inside, nameOf } from "./paths.ts";

/** A path of a manifest on the machine where that is submitted. */
export type Place = {
  readonly path: string;
  /** Absolute, and without links. */
  readonly real: string;
  readonly kind: "file" | "directory" | "missing";
};

/** One place in one container. */
export type Use = {
  readonly place: Place;
  readonly target: string;
  readonly readOnly: boolean;
  readonly isImplied: boolean;
  /** The place whose volume it is, or is a part of; absent where nobody writes to it. */
  readonly root: Place | undefined;
  /** Where the container has other mounts in it, by real path. */
  readonly covered: ReadonlyMap<string, "file" | "directory">;
};

/** Where something is mounted in a delivery. It has to be there: a read-only one cannot get it. */
export type MountPoint = {
  readonly path: string;
  readonly kind: "file" | "directory";
  /** No container sees what lies there. */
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
 * Which paths of a project become volumes. Mounts whose paths lie in each other have to see each
 * other's writes, so the outermost writable one is the volume of all. But data stays where it is:
 * a path that is in a volume already remains there, and is mounted into whatever holds it.
 */
export class Layout {
  readonly #placeOf: Surroundings["placeOf"];
  /** Innermost first. */
  readonly #roots: readonly Place[];
  /** Writable places that no other one in their volume holds. */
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

  /** What a container gets. */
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
        // Only a node knows what that is, and its engine makes the mount point where it can.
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

/** The uses that see the same files, itself among them. */
export function sharersOf<Each extends Use>(use: Each, all: readonly Each[]): readonly Each[] {
  return use.root === undefined ? [use] : all.filter(({ root }) => root === use.root);
}

/** The same for all who share a place, or each would undo the other's delivery. */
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

/** Where a place lies in the volume of `root`. A volume is a directory, also for one file. */
export function placeIn(root: Place, place: Place): string {
  return root.kind === "file" ? nameOf(root.path) : (inside(root.real, place.real) ?? "");
}

function holds(outer: Place, inner: Place): boolean {
  return inside(outer.real, inner.real) !== undefined;
}

function outermostFirst(left: Place, right: Place): number {
  return left.real.length - right.real.length;
}
