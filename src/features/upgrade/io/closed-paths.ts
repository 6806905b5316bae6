import { existsSync, lstatSync, realpathSync } from "node:fs";
import { dirname } from "node:path";

const writableByOthers = 0o022;
/** As of /tmp: nobody moves what is another's. */
const sticky = 0o1000;

/**
 * How a user other than this one and root could change one of `paths`; undefined where none can.
 * For root the directories above count too: who may write there can put another tree in its place.
 */
export function whyOpen(paths: readonly string[]): string | undefined {
  const user = process.getuid?.() ?? 0;
  const own = paths.flatMap((path) => (existsSync(path) ? [path, realpathSync(path)] : []));
  const above = user === 0 ? own.flatMap(directoriesAbove) : [];
  for (const path of new Set([...own, ...above])) {
    const found = lstatSync(path);
    if (found.uid !== 0 && found.uid !== user) return `${path} belongs to user ${found.uid}`;
    const isHarmless = found.isSymbolicLink() || (!own.includes(path) && found.mode & sticky);
    if (found.mode & writableByOthers && !isHarmless) return `others may write to ${path}`;
  }
  return undefined;
}

function directoriesAbove(path: string): readonly string[] {
  const parent = dirname(path);
  return parent === path ? [] : [parent, ...directoriesAbove(parent)];
}
