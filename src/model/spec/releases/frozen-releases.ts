// What each earlier release can read. `outlines.json` is generated from the releases' own schemas.
// See docs/design/consensus.md#what-an-earlier-release-can-read.

import { assert } from "../../../lib/index.ts";
import { Outline, type Shape } from "../../../lib/outline.ts";
import outlines from "./outlines.json" with { type: "json" };

export type FrozenRelease = {
  /** The major and minor version: `0.3`. */
  readonly name: string;
  /** The highest cluster version that it supports. */
  readonly clusterVersion: number;
  /** The highest backup format that it reads. */
  readonly backupFormat: number;
  /** A service spec. */
  readonly spec: Outline;
  /** A command in the Raft log. */
  readonly command: Outline;
  /** The content of a backup file. */
  readonly backup: Outline;
};

const shapes = outlines.shapes as readonly Shape[];

/** Oldest first. */
export const frozenReleases: readonly FrozenRelease[] = outlines.releases.map((release) => ({
  ...release,
  spec: new Outline(shapes, release.spec),
  command: new Outline(shapes, release.command),
  backup: new Outline(shapes, release.backup),
}));

export function frozenRelease(name: string): FrozenRelease {
  const release = frozenReleases.find((candidate) => candidate.name === name);
  assert(release !== undefined, `release ${name} is frozen`);
  return release;
}

/** Finds the release of a package version such as `0.3.1`. Undefined if it is newer than all. */
export function findFrozenRelease(version: string): FrozenRelease | undefined {
  return frozenReleases.find(({ name }) => version.startsWith(`${name}.`));
}

/** A release and those after it, oldest first. */
export function releasesSince(release: FrozenRelease): readonly FrozenRelease[] {
  return frozenReleases.slice(frozenReleases.indexOf(release));
}

/**
 * The outline of a part for a client of a release. If the release lacks the part, it is that of the
 * first release with it: a program without a `User-Agent` counts as 0.1, but may use later routes.
 */
export function outlineFor(
  release: FrozenRelease,
  schema: "spec" | "command" | "backup",
  ...names: readonly string[]
): Outline {
  const [outline] = releasesSince(release).flatMap((later) => later[schema].at(...names) ?? []);
  assert(outline !== undefined, `a release has ${schema}.${names.join(".")}`);
  return outline;
}
