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
  const isProject = defaultFiles.some((name) => existsSync(join(parent, name)));
  return isProject
    ? ` For the project in ${parent}, change to that folder.`
    : suggestParentProject(parent);
}
