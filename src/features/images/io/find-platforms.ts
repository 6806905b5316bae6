// Looks up the platforms of a pinned image: in its registry, or on the nodes that have a build.

import { withTimeout } from "../../../lib/async.ts";
import { messageOf } from "../../../lib/index.ts";
import type { PlatformImages } from "../../../model/spec/images/platform-images.ts";
import { registryOf } from "../../../model/spec/images/registry-login.ts";
import { neverPulls, parseImageFingerprint } from "../../../model/spec/index.ts";
import type { PinOptions } from "../pin-images.ts";
import type { FindPlatformImages } from "../resolve-platforms.ts";
import type { ImageDeps } from "./image-deps.ts";

/** The platforms only refine placement, so a slow registry or node must not hold up a deploy. */
const timeoutMs = 5_000;
/** kubectl sends one object at a time, and each would wait for a silent registry again. */
const skipAfterTimeoutMs = 60_000;

export function createPlatformFinder(deps: ImageDeps): FindPlatformImages {
  const { clock, logger } = deps;
  const silent = new Map<string, number>();
  return async (image, options) => {
    const isBuild = parseImageFingerprint(image) !== undefined;
    const registry = registryOf(image);
    for (const [name, sinceMs] of silent)
      if (clock.monotonic() - sinceMs > skipAfterTimeoutMs) silent.delete(name);
    if (!isBuild && (neverPulls(options.policy) || silent.has(registry))) return undefined;
    const find = isBuild ? findOfBuild : findInRegistry;
    const startedAtMs = clock.monotonic();
    try {
      return await withTimeout(clock, { timeoutMs, signal: options.signal }, (signal) =>
        find(deps, image, { ...options, signal }),
      );
    } catch (error) {
      options.signal.throwIfAborted();
      const hasTimedOut = clock.monotonic() - startedAtMs >= timeoutMs / 2;
      if (!isBuild && hasTimedOut) silent.set(registry, clock.monotonic());
      logger.info({ image, reason: messageOf(error) }, "cannot look up the platforms of an image");
      return undefined;
    }
  };
}

async function findOfBuild(
  { localImages, peers }: ImageDeps,
  image: string,
  { pinnedBuilds, signal }: PinOptions,
): Promise<PlatformImages | undefined> {
  const copy =
    pinnedBuilds?.get(image) ??
    (await localImages.find(image, { signal })) ??
    (await peers.holders(image, { signal })).holders[0];
  if (copy === undefined || copy.platform.endsWith("/")) return undefined;
  const { platform, variants = {} } = copy;
  // The same content may have been pushed under another name.
  return variants[platform] === image ? variants : { [platform]: image };
}

async function findInRegistry(
  { registries }: ImageDeps,
  image: string,
  options: PinOptions,
): Promise<PlatformImages | undefined> {
  const platforms = (await registries.listPlatforms?.(image, options)) ?? [];
  if (platforms.length === 0) return undefined;
  return Object.fromEntries(platforms.map((platform) => [platform, image]));
}
