// Reads and writes which image a container runs on each platform.

import type { TaskTemplate } from "../service-spec.ts";
import { isPlatformCompatible, toImagePlatform } from "./platform.ts";

/** Pinned images by platform, such as `linux/amd64`. */
export type PlatformImages = Readonly<Record<string, string>>;

export type ContainerImage = Pick<TaskTemplate, "image" | "platformImages">;

/** Returns the image for a node's platform, or undefined if the container cannot run there. */
export function imageForPlatform(
  { image, platformImages }: ContainerImage,
  node: string,
): string | undefined {
  if (platformImages === undefined) return image;
  const entries = Object.entries(platformImages);
  const exact = entries.find(([platform]) => platform === toImagePlatform(node));
  return (exact ?? entries.find(([platform]) => isPlatformCompatible(platform, node)))?.[1];
}

/** Returns the first container of a task that has no image for a node's platform. */
export function findUnfitContainer(
  template: TaskTemplate,
  node: string,
): ContainerImage | undefined {
  if (imageForPlatform(template, node) === undefined) return template;
  return template.pod?.others.find((other) => imageForPlatform(other, node) === undefined);
}

/** Lists the images that a container may run. Only a build for several platforms has more than one. */
export function listVariants({ image, platformImages }: ContainerImage): readonly string[] {
  if (platformImages === undefined) return [image];
  return [...new Set([image, ...Object.values(platformImages)])];
}

/** Formats `linux/amd64, linux/arm64`. */
export function formatPlatforms({ platformImages = {} }: ContainerImage): string {
  return Object.keys(platformImages).sort().join(", ");
}

/**
 * Returns the fields for the variants of a build. `image` is that of the first platform by name, so
 * that the result depends on neither the order nor the host.
 */
export function combineVariants(variants: PlatformImages): ContainerImage | undefined {
  const entries = Object.entries(variants).sort(([a], [b]) => (a < b ? -1 : 1));
  const image = entries[0]?.[1];
  if (image === undefined) return undefined;
  return { image, platformImages: Object.fromEntries(entries) };
}

/** Gives a container the image of another, with its platforms. */
export function withImageOf<Container extends ContainerImage>(
  container: Container,
  { image, platformImages }: ContainerImage,
): Container {
  const { platformImages: _replaced, ...rest } = container;
  return { ...rest, image, ...(platformImages && { platformImages }) } as Container;
}
