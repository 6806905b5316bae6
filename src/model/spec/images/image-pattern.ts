// Matches images against patterns such as `ghcr.io`, `ghcr.io/acme` or `docker.io/library/nginx`.

import { isImageName } from "./image-name.ts";
import { repositoryOf } from "./image-reference.ts";
import { normalizeRegistry, registryOf } from "./registry-login.ts";

/** Among the allowed registries, it stands for images that were built or loaded without one. */
export const localImagesPattern = "local";

const registryPrefix = /^(?:[^/]*[.:A-Z][^/]*|localhost)\//;

/** The repository that an engine pulls: `nginx:1` is `docker.io/library/nginx`. */
export function qualifyRepository(image: string): string {
  const registry = registryOf(image);
  const path = repositoryOf(image).replace(registryPrefix, "");
  return `${registry}/${registry === "docker.io" && !path.includes("/") ? "library/" : ""}${path}`;
}

/** A pattern is a registry, with an optional path and an optional `/*`. */
export function isImagePattern(pattern: string): boolean {
  const prefix = toPrefix(pattern);
  return registryPrefix.test(prefix) && isImageName(`${prefix}name`);
}

/** Compares whole path components, so `ghcr.io/acme` does not match `ghcr.io/acme-labs/web`. */
export function matchesImagePattern(image: string, pattern: string): boolean {
  return `${qualifyRepository(image)}/`.startsWith(toPrefix(pattern));
}

function toPrefix(pattern: string): string {
  return `${pattern.replace(/\/\*?$/, "").replace(/^[^/]*/, normalizeRegistry)}/`;
}
