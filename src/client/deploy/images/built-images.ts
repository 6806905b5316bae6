// The deploy step that builds images, uploads them and pins the services to them.

import type { DeployContext } from "../../../api/client/deploy-context.ts";
import type { ParseManifestOptions } from "../../../compose/parse-manifest.ts";
import {
  type ContainerImage,
  combineVariants,
} from "../../../model/spec/images/platform-images.ts";
import {
  type BuildSpec,
  builtImageName,
  containersOf,
  type Manifest,
  neverPulls,
  parseServiceContext,
  refreshAfterMs,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import { mapImages } from "../../../model/spec/pod.ts";
import { ImageBuilder } from "./builder.ts";
import { findLocalVariants, fitsAny, type LocalVariant } from "./docker-command.ts";
import { findNewerDeployedBuild } from "./keep-newer-build.ts";
import { pinVariants, uploadImage } from "./upload-image.ts";

export type BuildOptions = {
  readonly files: ParseManifestOptions;
  readonly isDryRun: boolean;
  /** Builds only the images that these services need. */
  readonly only?: readonly ServiceSpec[] | undefined;
  /** True builds all images and false none. By default, missing images are built. */
  readonly build?: boolean | undefined;
  /** Overrides the pull policies of the services. */
  readonly pull?: "always" | "missing" | "never" | undefined;
};

/** Builds the required images, uploads them to the cluster, and pins them by content. */
export async function withBuiltImages(
  context: DeployContext,
  manifest: Manifest,
  options: BuildOptions,
): Promise<Manifest> {
  const builder = new ImageBuilder(context, manifest, options.files);
  const { builds = [] } = manifest;
  const needed = options.only ? selectBuilds(builds, listImages(options.only)) : builds;
  const pins = new Map<string, ContainerImage>();
  // Services with the same image name share one build, as in Compose.
  for (const [image, [build]] of Map.groupBy(needed, (each) => each.image)) {
    if (build === undefined) continue;
    const { local, needsBuild } = await decideBuild(context, { manifest, build, builder }, options);
    if (needsBuild && options.isDryRun)
      context.note(
        `${build.service}: ${image} would be built. To see the resulting changes, first run: skein build\n`,
      );
    const variants = needsBuild && !options.isDryRun ? await builder.build(build) : local;
    const pinned = combineVariants(pinVariants(image, variants));
    if (pinned === undefined) continue;
    const newer = await findNewerDeployedBuild(context, {
      namespace: manifest.namespace,
      service: build.service,
      image: pinned.image,
      reused: needsBuild ? undefined : local[0],
      directory: builder.findDirectory(build),
      isRequested: options.build === true,
      isDryRun: options.isDryRun,
    });
    pins.set(image, newer ?? pinned);
    if (newer !== undefined || options.isDryRun) continue;
    const isBuilt = needsBuild || hasGeneratedName(manifest, build);
    for (const variant of variants) {
      const notices = await uploadImage(context, image, { ...variant, isBuilt });
      if (build.keys.platforms.length === 1) continue;
      for (const notice of notices) context.note(`warning: ${notice}\n`);
    }
  }
  return { ...manifest, services: manifest.services.map((spec) => withPins(spec, pins)) };
}

/**
 * Decides whether to build. `local` holds the variants of this host's image that the nodes can run,
 * unless the registry's takes precedence.
 */
async function decideBuild(
  context: DeployContext,
  {
    manifest,
    build,
    builder,
  }: {
    readonly manifest: Manifest;
    readonly build: BuildSpec;
    readonly builder: ImageBuilder;
  },
  options: BuildOptions,
): Promise<{ readonly local: readonly LocalVariant[]; readonly needsBuild: boolean }> {
  const { client, signal } = context;
  const { image } = build;
  const containers = manifest.services.flatMap(({ name: service, template }) =>
    containersOf(template).filter(({ name }) => (name || service) === build.service),
  );
  const declared = containers[0]?.template.pullPolicy;
  const policy = neverPulls(declared) ? declared : (options.pull ?? declared);
  const platforms = await builder.listPlatforms(build);
  const found = await findLocalVariants(context, image, platforms).catch((error: unknown) => {
    // No engine is required if nothing is built.
    if (options.build !== false && !options.isDryRun) throw error;
    return [];
  });
  const fitting = found.filter((variant) => fitsAny(variant, platforms));
  const local = (await builder.usesVariants(build)) ? fitting : fitting.slice(0, 1);
  if (options.build ?? policy === "build") return { local, needsBuild: true };
  const mayPull = !neverPulls(policy) && !hasGeneratedName(manifest, build);
  if (mayPull && (local.length === 0 || refreshAfterMs(policy) !== undefined)) {
    const query = { image, namespace: manifest.namespace };
    const { isServed } = await client.call("isImageServed", { query, signal });
    if (isServed) return { local: [], needsBuild: false };
  }
  if (found[0] !== undefined && local.length === 0 && options.build === false) {
    context.note(
      `warning: the local image ${image} is not used, because it is for ${found[0].platform} and ${build.service} needs ${platforms.join(" or ")}. To build it for that, leave out --no-build.\n`,
    );
  }
  if (options.build === false) return { local, needsBuild: false };
  if (local.length === 0) return { local, needsBuild: true };
  const lacksPlatform = local.length < platforms.length;
  return { local, needsBuild: lacksPlatform && (await builder.buildsEveryPlatform(build)) };
}

/**
 * Whether the image has a generated name. A registry's image of that name is unrelated to the
 * project.
 */
function hasGeneratedName({ namespace }: Manifest, { service, image }: BuildSpec): boolean {
  return image === builtImageName(namespace, service);
}

export function withPins(
  spec: ServiceSpec,
  pins: ReadonlyMap<string, ContainerImage>,
): ServiceSpec {
  return mapImages(spec, (image) => pins.get(image) ?? { image });
}

export function listImages(services: readonly ServiceSpec[]): readonly string[] {
  return services.flatMap(({ template }) =>
    containersOf(template).map((each) => each.template.image),
  );
}

/** Selects the builds of these images, and of the images that those are based on. */
export function selectBuilds(
  builds: readonly BuildSpec[],
  images: readonly string[],
): readonly BuildSpec[] {
  const needed = new Set(builds.filter(({ image }) => images.includes(image)));
  for (const { keys } of needed) {
    const bases = Object.values(keys.additional_contexts).map(parseServiceContext);
    for (const build of builds) if (bases.includes(build.service)) needed.add(build);
  }
  return builds.filter((build) => needed.has(build));
}

/** Builds the images of these services locally, without uploading them. Shows output only on failure. */
export async function rebuildImages(
  context: DeployContext,
  manifest: Manifest,
  { files, only }: Pick<BuildOptions, "files"> & { readonly only: readonly ServiceSpec[] },
): Promise<void> {
  const builder = new ImageBuilder(context, manifest, files);
  for (const build of selectBuilds(manifest.builds ?? [], listImages(only)))
    await builder.build(build, { isQuiet: true });
}
