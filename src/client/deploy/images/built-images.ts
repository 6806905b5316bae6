// The deploy step that builds images, uploads them and pins the services to them.

import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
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
import { BuildOrigins, type ForeignBuild } from "./build-origin.ts";
import { ImageBuilder } from "./builder.ts";
import { findLocalVariants, fitsAny, type LocalVariant } from "./docker-command.ts";
import { refuseStaleBuild, staleBuildError } from "./stale-build.ts";
import { pinVariants, uploadImage } from "./upload-image.ts";

export type BuildOptions = {
  readonly files: ParseManifestOptions;
  readonly isDryRun: boolean;
  /** A dry run that is compared with what is deployed, and so may have stale inputs. */
  readonly onlyCompares?: boolean | undefined;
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
  const { builder, origins } = await openBuilder(context, manifest, options.files);
  const { builds = [] } = manifest;
  const needed = options.only ? selectBuilds(builds, listImages(options.only)) : builds;
  const pins = new Map<string, ContainerImage>();
  // Services with the same image name share one build, as in Compose.
  for (const [image, [build]] of Map.groupBy(needed, (each) => each.image)) {
    if (build === undefined) continue;
    const subject = { manifest, build, builder, origins };
    const { local, needsBuild } = await decideBuild(context, subject, options);
    if (needsBuild && options.isDryRun)
      context.note(
        `${build.service}: ${image} would be built. To see the resulting changes, first run: skein build\n`,
      );
    const variants = needsBuild && !options.isDryRun ? await origins.build(build) : local;
    const pinned = combineVariants(pinVariants(image, variants));
    if (pinned === undefined) continue;
    if (!options.onlyCompares)
      await refuseStaleBuild(context, {
        namespace: manifest.namespace,
        service: build.service,
        image: pinned.image,
        reused: needsBuild ? undefined : local[0],
        isDryRun: options.isDryRun,
      });
    pins.set(image, pinned);
    if (options.isDryRun) continue;
    const isBuilt = needsBuild || hasGeneratedName(manifest, build);
    for (const variant of variants) {
      const notices = await uploadImage(context, image, { ...variant, isBuilt });
      if (build.keys.platforms.length === 1) continue;
      for (const notice of notices) context.note(`warning: ${notice}\n`);
    }
    if (variants[0] !== undefined) await origins.recordDeploy(build, variants[0]);
  }
  return { ...manifest, services: manifest.services.map((spec) => withPins(spec, pins)) };
}

async function openBuilder(
  context: DeployContext,
  manifest: Manifest,
  files: ParseManifestOptions,
) {
  const { clusterId } = await context.client.call("status", { signal: context.signal });
  const builder = new ImageBuilder(context, manifest, files);
  const origins = new BuildOrigins(context, builder, { namespace: manifest.namespace, clusterId });
  return { builder, origins };
}

type BuildSubject = {
  readonly manifest: Manifest;
  readonly build: BuildSpec;
  readonly builder: ImageBuilder;
  readonly origins: BuildOrigins;
};

type BuildDecision = {
  /**
   * The variants of this host's image that the nodes can run. Empty if the registry's image takes
   * precedence, or if this one belongs to another namespace.
   */
  readonly local: readonly LocalVariant[];
  readonly needsBuild: boolean;
};

async function decideBuild(
  context: DeployContext,
  subject: BuildSubject,
  options: BuildOptions,
): Promise<BuildDecision> {
  const { manifest, build, builder, origins } = subject;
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
  const usable = (await builder.usesVariants(build)) ? fitting : fitting.slice(0, 1);
  if (options.build ?? policy === "build") return { local: usable, needsBuild: true };
  const checked = options.onlyCompares ? undefined : usable[0];
  const suspect = checked && (await origins.findForeign(build, checked));
  // Whoever forbids a build has asked for the local image, unless that is certainly the wrong one.
  const foreign = suspect?.isCertain || options.build !== false ? suspect : undefined;
  const local = foreign === undefined ? usable : [];
  const mayPull = !neverPulls(policy) && !hasGeneratedName(manifest, build);
  const hasImage = local.length > 0 || (foreign?.isCertain && foreign.hasOwn);
  if (mayPull && (!hasImage || refreshAfterMs(policy) !== undefined)) {
    const query = { image, namespace: manifest.namespace };
    const { isServed } = await client.call("isImageServed", { query, signal });
    if (isServed) return { local: [], needsBuild: false };
  }
  if (foreign !== undefined) return avoidForeignBuild(context, subject, foreign, options);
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

/** Builds an image for the namespace. A deploy without `--build` must not replace its code by that. */
function avoidForeignBuild(
  { note }: DeployContext,
  { manifest, build: { service, image } }: BuildSubject,
  { reason, isCertain, hasOwn }: ForeignBuild,
  options: BuildOptions,
): BuildDecision {
  const cause = `the local ${image} ${reason}`;
  if (isCertain && hasOwn) throw staleBuildError(service, cause);
  if (options.build === false) {
    throw new DeployError(
      "conflict",
      `${service} has no image for ${manifest.namespace}: ${cause}. Leave out --no-build. To deploy the image of another namespace, see: skein promote --help`,
    );
  }
  note(`notice: ${service} needs a build, because ${cause}\n`);
  return { local: [], needsBuild: true };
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
    const bases = listBases(keys);
    for (const build of builds) if (bases.includes(build.service)) needed.add(build);
  }
  return builds.filter((build) => needed.has(build));
}

/** The services whose images a build uses as contexts. */
function listBases({ additional_contexts }: BuildSpec["keys"]) {
  return Object.values(additional_contexts).map(parseServiceContext);
}

/** Builds the images of these services locally, without uploading them. Shows output only on failure. */
export async function rebuildImages(
  context: DeployContext,
  manifest: Manifest,
  { files, only }: Pick<BuildOptions, "files"> & { readonly only: readonly ServiceSpec[] },
): Promise<void> {
  const { origins } = await openBuilder(context, manifest, files);
  for (const build of selectBuilds(manifest.builds ?? [], listImages(only)))
    await origins.build(build, { isQuiet: true });
}
