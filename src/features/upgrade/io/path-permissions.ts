// Checks that no other user can replace the programs that the daemon runs.

import { existsSync, lstatSync, realpathSync } from "node:fs";
import { dirname } from "node:path";

const writableByOthers = 0o022;
/** The sticky bit, as on /tmp, keeps users from renaming each other's entries. */
const sticky = 0o1000;

/**
 * Describes how a user other than this one or root could modify one of `paths`, or returns
 * undefined. For root, ancestors are checked too, since write access to one allows replacing the
 * whole tree.
 */
export function findInsecurePath(paths: readonly string[]): string | undefined {
  const user = process.getuid?.() ?? 0;
  const own = paths.flatMap((path) => (existsSync(path) ? [path, realpathSync(path)] : []));
  const ancestors = user === 0 ? own.flatMap(listAncestors) : [];
  for (const path of new Set([...own, ...ancestors])) {
    const found = lstatSync(path);
    if (found.uid !== 0 && found.uid !== user) return `${path} belongs to user ${found.uid}`;
    const isHarmless = found.isSymbolicLink() || (!own.includes(path) && found.mode & sticky);
    if (found.mode & writableByOthers && !isHarmless) return `${path} is writable by other users`;
  }
  return undefined;
}

function listAncestors(path: string): readonly string[] {
  const parent = dirname(path);
  return parent === path ? [] : [parent, ...listAncestors(parent)];
}
