// Parses the platforms that a registry states for an image.

import { z } from "zod";
import { toImagePlatform } from "./platform.ts";

/** More than any registry's image has. It bounds what a spec stores. */
export const maxPlatforms = 32;

export const ociPlatformSchema = z.object({
  os: z.string().optional(),
  architecture: z.string().optional(),
});

/**
 * Returns each `OS/ARCH` once. The list is empty if an entry states no platform, because engines
 * run such an image anywhere.
 */
export function listPlatforms(
  entries: readonly z.infer<typeof ociPlatformSchema>[],
): readonly string[] {
  const platforms = new Set<string>();
  for (const { os, architecture = "" } of entries) {
    const platform = toImagePlatform(`${os || "linux"}/${architecture}`);
    if (!/^\w{1,32}\/\w{1,32}$/.test(platform)) return [];
    // BuildKit lists its attestations under this platform.
    if (platform !== "unknown/unknown") platforms.add(platform);
  }
  return platforms.size > maxPlatforms ? [] : [...platforms].sort();
}
