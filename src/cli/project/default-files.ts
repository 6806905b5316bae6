import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { defaultFiles } from "../../compose/load/file-kinds.ts";

/**
 * Points to the nearest project in a parent folder, if any. Compose would use it, but a stray file
 * higher up must not decide what `down` removes.
 */
export function suggestParentProject(directory: string): string {
  const parent = dirname(directory);
  if (parent === directory) return "";
  return findFirstFile(parent, defaultFiles)
    ? ` For the project in ${parent}, change to that folder.`
    : suggestParentProject(parent);
}

/** Returns the first of the names that exists in the directory. */
export function findFirstFile(directory: string, names: readonly string[]): string | undefined {
  return names.find((name) => existsSync(join(directory, name)));
}
