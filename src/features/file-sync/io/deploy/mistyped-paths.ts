import { existsSync, readdirSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { nearest } from "../../../../lib/nearest.ts";
import type { MountSpec } from "../../../../model/spec/index.ts";
import { inside } from "../../index.ts";

/**
 * A warning for each source in the project's folder that is missing beside one of much the same
 * name. As in Compose it is no error: an empty directory is mounted.
 */
export function mistypedPaths(mounts: readonly MountSpec[], project: string): readonly string[] {
  const sources = new Set(mounts.flatMap(({ kind, source }) => (kind === "bind" && source) || []));
  const mounted = new Set([...sources].map((source) => resolve(project, source)));
  return [...sources].flatMap((source) => {
    const path = resolve(project, source);
    if (inside(project, path) === undefined || existsSync(path)) return [];
    const folder = dirname(path);
    // Of `./data1` and `./data2` both are meant.
    const others = namesIn(folder).filter((name) => !mounted.has(join(folder, name)));
    const meant = nearest(basename(path), others);
    if (meant === undefined) return [];
    return `warning: ${source} is mounted, and missing here. Did you mean ${dirname(source)}/${meant}?`;
  });
}

function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    // It is missing too, or not open to this user: there is nothing to suggest.
    return [];
  }
}
