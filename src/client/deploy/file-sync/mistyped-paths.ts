import { existsSync, readdirSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { relativeWithin } from "../../../features/file-sync/index.ts";
import { findClosestMatch } from "../../../lib/did-you-mean.ts";
import type { MountSpec } from "../../../model/spec/index.ts";

/**
 * Warns about each missing mount source in the project that has a similarly named sibling. As in
 * Compose, a missing source is not an error: an empty directory is mounted.
 */
export function findMistypedPaths(
  mounts: readonly MountSpec[],
  project: string,
): readonly string[] {
  const sources = new Set(mounts.flatMap(({ kind, source }) => (kind === "bind" && source) || []));
  const mounted = new Set([...sources].map((source) => resolve(project, source)));
  return [...sources].flatMap((source) => {
    const path = resolve(project, source);
    if (relativeWithin(project, path) === undefined || existsSync(path)) return [];
    const folder = dirname(path);
    // Mounted siblings are not suggested: `./data1` and `./data2` are both intended.
    const others = listDirectory(folder).filter((name) => !mounted.has(join(folder, name)));
    const suggestion = findClosestMatch(basename(path), others);
    if (suggestion === undefined) return [];
    return `warning: mount source ${source} does not exist locally. Did you mean ${dirname(source)}/${suggestion}?`;
  });
}

function listDirectory(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    // The folder is missing too, or unreadable, so there is nothing to suggest.
    return [];
  }
}
