import { existsSync } from "node:fs";
import { dirname, join } from "node:path";

/** In the order in which Compose looks for them. */
export const defaultFiles = [
  "compose.yaml",
  "compose.yml",
  "docker-compose.yml",
  "docker-compose.yaml",
];
export const defaultOverrides = [
  "compose.override.yml",
  "compose.override.yaml",
  "docker-compose.override.yml",
  "docker-compose.override.yaml",
];

/**
 * A sentence that names the nearest project above, if there is one. Compose would take that; here a
 * stray file high up must not decide what `down` removes.
 */
export function aboveText(directory: string): string {
  const parent = dirname(directory);
  if (parent === directory) return "";
  const isProject = defaultFiles.some((name) => existsSync(join(parent, name)));
  return isProject ? ` For the project in ${parent}, go there.` : aboveText(parent);
}
