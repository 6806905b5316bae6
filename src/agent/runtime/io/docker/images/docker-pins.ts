// Resolves image tags to registry digests.

import { z } from "zod";
import { type Abortable, codeOf } from "../../../../../lib/index.ts";
import { formatSeconds } from "../../../../../lib/units.ts";
import { listPlatforms, ociPlatformSchema } from "../../../../../model/spec/images/oci-platform.ts";
import { registryOf } from "../../../../../model/spec/images/registry-login.ts";
import {
  isImageName,
  isPinned,
  repositoryOf,
  withoutPin,
} from "../../../../../model/spec/index.ts";
import type { PinImageOptions } from "../../../container-runtime.ts";
import { RuntimeError } from "../../../errors.ts";
import type { DockerEngine } from "../docker-engine.ts";
import { engineStatusOf, extractEngineMessage } from "../docker-engine.ts";
import { buildAuthConfig, isAuthError, isRateLimitError } from "./docker-login.ts";

/** Short, so that an unresponsive registry does not block a deployment. */
const registryTimeoutMs = 5_000;

const localSchema = z.object({
  Id: z.string(),
  RepoDigests: z.array(z.string()).nullish(),
  /** Only the containerd store has this. */
  Descriptor: z.object({ mediaType: z.string().optional() }).nullish(),
});
const singlePlatformMediaTypes: readonly unknown[] = [
  "application/vnd.oci.image.manifest.v1+json",
  "application/vnd.docker.distribution.manifest.v2+json",
];
const indexSchema = z.object({ manifests: z.array(z.unknown()).min(1) });
const remoteSchema = z.object({
  Descriptor: z.object({ digest: z.string().regex(/^sha256:[a-f0-9]{64}$/) }),
  Platforms: z.array(ociPlatformSchema).catch([]),
});

/** Pins an image to a digest that a registry has served. A local copy takes precedence. */
export async function pinDockerImage(
  engine: DockerEngine,
  image: string,
  options: PinImageOptions,
): Promise<string | undefined> {
  if (!isImageName(image)) return undefined;
  if (options.isFresh) return await queryRegistry(engine, [image], options);
  if (isPinned(image)) return undefined;
  try {
    const { id, digests, mediaType } =
      options.localCopy ?? (await inspectLocalCopy(engine, image, options));
    const pins = digests.flatMap((each) => pinToRepoDigest(image, [each]) ?? []);
    // Podman and the containerd store list digests even for local builds. The latter uses the id.
    const isUncertain = pins[0]?.endsWith(`@${id}`) || (await engine.isPodman(options));
    if (!isUncertain) return pins[0];
    // A failed lookup is reported because the registry may have the image for other platforms too.
    // For a single manifest, as of most local builds, the local copy is all that there is.
    const isSinglePlatform = singlePlatformMediaTypes.includes(mediaType);
    const silenced = { ...options, onLookupFailure: () => undefined };
    return await queryRegistry(engine, pins, isSinglePlatform ? silenced : options);
  } catch (error) {
    options.signal.throwIfAborted();
    return engineStatusOf(error) === 404
      ? await queryRegistry(engine, [image], options)
      : undefined;
  }
}

async function inspectLocalCopy(engine: DockerEngine, image: string, options: Abortable) {
  const inspect = () => engine.docker.getImage(image).inspect();
  const { Id, RepoDigests, Descriptor } = localSchema.parse(
    await engine.call(`The image ${image} cannot be inspected`, inspect, options),
  );
  return { id: Id, digests: RepoDigests ?? [], mediaType: Descriptor?.mediaType };
}

/** Returns the pin of a reference that the registry serves, preferably for several platforms. */
async function queryRegistry(
  engine: DockerEngine,
  references: readonly string[],
  options: PinImageOptions,
): Promise<string | undefined> {
  const { signal, onLookupFailure } = options;
  const query = async (image: string) => {
    try {
      return await engine.call(
        `The image ${image} cannot be looked up`,
        async (signal) => {
          const lookUp = (await engine.isPodman({ signal })) ? lookUpWithPodman : lookUpWithDocker;
          return await lookUp(engine, image, { ...options, signal });
        },
        { signal, timeoutMs: registryTimeoutMs },
      );
    } catch (error) {
      signal.throwIfAborted();
      if (codeOf(error) === "engine_unreachable")
        onLookupFailure?.(`no response within ${formatSeconds(registryTimeoutMs)}`);
      else if (!isNotServed(error)) onLookupFailure?.(extractEngineMessage(error));
      return undefined;
    }
  };
  const served = (await Promise.all(references.map(query))).filter((each) => each !== undefined);
  const chosen = served.find(({ isIndex }) => isIndex) ?? served[0];
  if (chosen !== undefined) options.onServed?.(chosen.pinned, chosen.platforms ?? []);
  return chosen?.pinned;
}

/** Registries deny access to a repository that does not exist. */
function isNotServed(error: unknown): boolean {
  const reason = extractEngineMessage(error);
  if (isRateLimitError(reason)) return false;
  return isAuthError(reason) || /(?:manifest|name) unknown|not found/i.test(reason);
}

type ServedImage = {
  readonly pinned: string;
  readonly isIndex?: boolean;
  readonly platforms?: readonly string[];
};

async function lookUpWithDocker(
  engine: DockerEngine,
  image: string,
  { login }: PinImageOptions,
): Promise<ServedImage> {
  const response = await engine.docker.getImage(image).distribution(buildAuthConfig(image, login));
  const { Descriptor, Platforms } = remoteSchema.parse(response);
  return {
    pinned: `${withoutPin(image)}@${Descriptor.digest}`,
    platforms: listPlatforms(Platforms),
  };
}

/** Podman fetches a manifest but does not return its digest, so it can only confirm one. */
async function lookUpWithPodman(
  engine: DockerEngine,
  image: string,
  { login, signal }: PinImageOptions,
): Promise<ServedImage> {
  if (!isPinned(image)) {
    throw new RuntimeError("invalid_request", "Podman cannot resolve a tag to a digest");
  }
  // The native API does not default to Docker Hub, and rejects a tag beside a digest.
  const registry = registryOf(image);
  const repository = normalizeRepository(image).replace(`${registry}/`, "");
  const reference = encodeURIComponent(`${registry}/${repository}@${image.split("@")[1]}`);
  const request = { ...buildAuthConfig(image, login), abortSignal: signal };
  const manifest = await engine
    .dialLibpod(`/manifests/${reference}/json`, request)
    .catch((error: unknown) => {
      if (!/Treating single images as manifest lists/.test(extractEngineMessage(error)))
        throw error;
    });
  return { pinned: image, isIndex: indexSchema.safeParse(manifest).success };
}

const imageSchema = z.object({ Id: z.string() });
const containerSchema = z.object({ Image: z.string() });

/** Compares image ids, which change when a tag is rebuilt or pulled again. */
export async function usesCurrentDockerImage(
  engine: DockerEngine,
  { containerId, image }: { readonly containerId: string; readonly image: string },
  { signal }: Abortable,
): Promise<boolean> {
  const errorPrefix = `Cannot inspect the image of container ${containerId}`;
  try {
    const [found, container] = await Promise.all([
      engine.call(errorPrefix, () => engine.docker.getImage(image).inspect(), { signal }),
      engine.call(errorPrefix, () => engine.docker.getContainer(containerId).inspect(), { signal }),
    ]);
    return imageSchema.parse(found).Id === containerSchema.parse(container).Image;
  } catch {
    signal.throwIfAborted();
    return true;
  }
}

/** Pins the image to the `REPOSITORY@DIGEST` entry that matches its repository. */
export function pinToRepoDigest(image: string, digests: readonly string[]): string | undefined {
  const repository = normalizeRepository(image);
  for (const each of digests) {
    const [name = "", digest = ""] = each.split("@");
    const isSameRepository = normalizeRepository(name) === repository;
    if (isSameRepository && /^sha256:[a-f0-9]{64}$/.test(digest)) return `${image}@${digest}`;
  }
  return undefined;
}

/** Strips the tag and the implicit Docker Hub prefixes. */
function normalizeRepository(image: string): string {
  return repositoryOf(image)
    .replace(/^(?:docker\.io|index\.docker\.io)\//, "")
    .replace(/^library\//, "");
}
