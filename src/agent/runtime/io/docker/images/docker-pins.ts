// Resolves image tags to registry digests.

import { z } from "zod";
import type { Abortable } from "../../../../../lib/index.ts";
import {
  isImageName,
  isPinned,
  repositoryOf,
  withoutPin,
} from "../../../../../model/spec/index.ts";
import type { PullOptions } from "../../../container-runtime.ts";
import type { DockerEngine } from "../docker-engine.ts";
import { engineStatusOf } from "../docker-engine.ts";
import { buildAuthConfig } from "./docker-login.ts";

/** Short, so that an unresponsive registry does not block a deployment. */
const registryTimeoutMs = 5_000;

const localSchema = z.object({ Id: z.string(), RepoDigests: z.array(z.string()).nullish() });
const remoteSchema = z.object({
  Descriptor: z.object({ digest: z.string().regex(/^sha256:[a-f0-9]{64}$/) }),
});

type PinOptions = PullOptions & { readonly isFresh?: boolean };

/** Pins an image to a digest that a registry has served. A local copy takes precedence. */
export async function pinDockerImage(
  engine: DockerEngine,
  image: string,
  options: PinOptions,
): Promise<string | undefined> {
  if (!isImageName(image)) return undefined;
  if (options.isFresh) return await queryRegistry(engine, image, options);
  if (isPinned(image)) return undefined;
  try {
    const inspect = () => engine.docker.getImage(image).inspect();
    const { Id, RepoDigests } = localSchema.parse(
      await engine.call(`The image ${image} cannot be inspected`, inspect, options),
    );
    const pinned = pinToRepoDigest(image, RepoDigests ?? []);
    // The containerd store lists every image's id as a digest, even for local builds, so verify it.
    return pinned?.endsWith(`@${Id}`) ? await queryRegistry(engine, pinned, options) : pinned;
  } catch (error) {
    options.signal.throwIfAborted();
    return engineStatusOf(error) === 404 ? await queryRegistry(engine, image, options) : undefined;
  }
}

async function queryRegistry(
  engine: DockerEngine,
  image: string,
  { login, signal }: PinOptions,
): Promise<string | undefined> {
  try {
    const response = await engine.call(
      `The image ${image} cannot be looked up`,
      () => engine.docker.getImage(image).distribution(buildAuthConfig(image, login)),
      {
        signal,
        timeoutMs: registryTimeoutMs,
      },
    );
    return `${withoutPin(image)}@${remoteSchema.parse(response).Descriptor.digest}`;
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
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
