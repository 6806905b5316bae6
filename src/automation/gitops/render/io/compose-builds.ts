// Confines the builds of a Compose project to the checkout, and runs those whose inputs changed.

import { hash } from "node:crypto";
import dockerignore from "@balena/dockerignore";
import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import { ImageBuilder } from "../../../../client/deploy/images/builder.ts";
import {
  listImages,
  selectBuilds,
  withPins,
} from "../../../../client/deploy/images/built-images.ts";
import { pinVariants, uploadImage } from "../../../../client/deploy/images/upload-image.ts";
import type { ParseManifestOptions } from "../../../../compose/parse-manifest.ts";
import {
  type ContainerImage,
  combineVariants,
  listVariants,
} from "../../../../model/spec/images/platform-images.ts";
import {
  type BuildSpec,
  builtImageName,
  isLocalContext,
  type Manifest,
  parseServiceContext,
  type ServiceSpec,
} from "../../../../model/spec/index.ts";
import { mapImages } from "../../../../model/spec/pod.ts";
import { type PrepareRequest, type RenderSettings, renderFailure } from "../rendered.ts";
import { joinPath, withPlace } from "./checkout.ts";
import type { RenderContext } from "./render-context.ts";
import { requireProgram } from "./run-limited.ts";

type Keys = BuildSpec["keys"];

/** Its typings wrongly describe an ES module. */
const createIgnore = dockerignore as unknown as typeof dockerignore.default;

/**
 * Drops the keys that read or write caches and tags on the node, and names each image for its
 * namespace. Otherwise a build could replace an image that others run.
 */
export function confineBuilds(manifest: Manifest, { allowsBuilds }: RenderSettings): Manifest {
  const { namespace } = manifest;
  const names = new Map<string, string>();
  const builds = (manifest.builds ?? []).map(({ service, image, keys }): BuildSpec => {
    if (!allowsBuilds)
      throw renderFailure(
        `Cannot build ${service}: this source may not build, because a build can read the images of other namespaces. Use an image from a registry, or as an admin: skein source set ${namespace} --allow-builds`,
      );
    const refused = findRefusedKey(keys);
    if (refused !== undefined)
      throw renderFailure(
        `Cannot build ${service}: \`build.${refused}\` reaches outside the repository, which a source may not do. Remove it, or build the image elsewhere.`,
      );
    const tag = hash("sha256", `${namespace}/${service}`).slice(0, 16);
    return {
      service,
      image: names.getOrInsert(image, `${builtImageName(namespace, service)}:git-${tag}`),
      keys: {
        ...keys,
        tags: [],
        cache_from: [],
        cache_to: [],
        provenance: undefined,
        sbom: undefined,
      },
    };
  });
  const rename = (image: string) => {
    const built = names.get(image);
    // No registry has this name, so it is never looked up.
    return built === undefined ? { image } : { image: built, pullPolicy: "build" };
  };
  return {
    ...manifest,
    builds,
    services: manifest.services.map((spec) => mapImages(spec, rename)),
  };
}

function findRefusedKey(keys: Keys): keyof Keys | undefined {
  if (!isLocalContext(keys.context)) return "context";
  if (keys.ssh.length > 0) return "ssh";
  if (keys.entitlements.length > 0) return "entitlements";
  if (!["default", "none"].includes(keys.network ?? "default")) return "network";
  const areConfined = Object.entries(keys.additional_contexts).every(
    ([name, value]) =>
      !name.includes("=") &&
      (isLocalContext(value) || /^(?:service:|docker-image:\/\/)/.test(value)),
  );
  return areConfined ? undefined : "additional_contexts";
}

/** Returns a digest of each image's inputs, and thereby checks every path that its build reads. */
export function digestBuilds(
  context: RenderContext,
  builds: readonly BuildSpec[],
  digestSecret: (key: string) => unknown,
): ReadonlyMap<string, string> {
  const { checkout, directory } = context;
  const digests = new Map<string, string>();
  const digestFolder = (path: string, hasOwnIgnoreFile: boolean) => {
    if (checkout.kindOf(path) !== "directory")
      throw renderFailure(
        `the context ${path} is not a directory in this commit. Correct the path.`,
      );
    const file = hasOwnIgnoreFile ? undefined : checkout.findFile(path, [".dockerignore"]);
    // Docker takes any bytes here, and the rules must be decoded like the names that they match.
    const rules = file === undefined ? "" : checkout.read(file).toString();
    return checkout.digest(path, createIgnore({ ignorecase: false }).add(rules).createFilter());
  };
  const listInputs = (keys: Keys) => {
    const folder = joinPath(directory, keys.context);
    const dockerfile = joinPath(folder, keys.dockerfile ?? "Dockerfile");
    const ignoreFile = `${dockerfile}.dockerignore`;
    return [
      checkout.digest(dockerfile),
      checkout.digest(ignoreFile),
      // Whether a Dockerfile's own ignore file counts depends on the builder.
      digestFolder(folder, checkout.kindOf(ignoreFile) === "file"),
      Object.values(keys.additional_contexts).map((each) =>
        isLocalContext(each)
          ? digestFolder(joinPath(directory, each), false)
          : digests.get(
              builds.find(({ service }) => service === parseServiceContext(each))?.image ?? "",
            ),
      ),
      keys.secrets.map(({ source }) => digestSecret(source)),
    ];
  };
  for (const { service, image, keys } of builds) {
    const inputs = withPlace(`Cannot build ${service}`, () => listInputs(keys));
    digests.getOrInsert(image, context.digest([image, keys, inputs]));
  }
  return digests;
}

type BuildRequest = Pick<PrepareRequest, "images" | "isDryRun"> & {
  readonly files: ParseManifestOptions;
  readonly only: readonly ServiceSpec[];
  readonly digests: ReadonlyMap<string, string>;
};

/** Reuses the image of an earlier sync if it can, because building again would give another image. */
export async function buildChangedImages(
  context: DeployContext,
  manifest: Manifest,
  { files, only, digests, images: earlier = {}, isDryRun }: BuildRequest,
) {
  const { builds = [] } = manifest;
  const pins = new Map<string, ContainerImage>();
  for (const [image, digest] of digests) {
    const pinned = findEarlierBuild(earlier, digest);
    if (pinned !== undefined) pins.set(image, pinned);
  }
  const missing = new Set<string>();
  for (const image of isDryRun ? [] : new Set(listImages(only))) {
    if (digests.has(image) && !(await isInCluster(context, pins.get(image)))) missing.add(image);
  }
  for (const [image, [build]] of Map.groupBy(
    selectBuilds(builds, [...missing]),
    (each) => each.image,
  )) {
    const variants = build ? await buildQuietly(context, { manifest, files }, build) : [];
    const pinned = combineVariants(pinVariants(image, variants));
    if (pinned === undefined || !missing.has(image)) continue;
    for (const variant of variants) {
      for (const notice of await uploadImage(context, image, { ...variant, isBuilt: true }))
        context.note(`warning: ${notice}\n`);
    }
    pins.set(image, pinned);
  }
  const images: Record<string, string> = {};
  for (const [name, { image, platformImages = {} }] of pins) {
    const digest = digests.get(name) ?? "";
    images[digest] = image;
    const variants = Object.entries(platformImages);
    if (variants.length === 1) continue;
    for (const [platform, variant] of variants) images[`${digest} ${platform}`] = variant;
  }
  // The tag still names the previous build, which a dry run must neither compare nor scan.
  if (isDryRun)
    for (const image of digests.keys()) pins.getOrInsert(image, { image: `${image}-unbuilt` });
  return { services: manifest.services.map((spec) => withPins(spec, pins)), images };
}

/** The variants of a build for several platforms are stored under `DIGEST PLATFORM`. */
function findEarlierBuild(
  earlier: Readonly<Record<string, string>>,
  digest: string,
): ContainerImage | undefined {
  const image = earlier[digest];
  if (!image) return undefined;
  const prefix = `${digest} `;
  const variants = Object.entries(earlier)
    .filter(([key]) => key.startsWith(prefix))
    .map(([key, variant]) => [key.slice(prefix.length), variant]);
  const combined = combineVariants(Object.fromEntries(variants));
  return combined?.image === image ? combined : { image };
}

async function isInCluster(
  { client, signal }: DeployContext,
  pinned: ContainerImage | undefined,
): Promise<boolean> {
  if (pinned === undefined) return false;
  for (const image of listVariants(pinned)) {
    // Without an architecture, the image is not compared with the platforms of the nodes.
    const body = { image, platform: "linux/", isBuilt: true };
    if (!(await client.call("offerImage", { body, signal })).isThere) return false;
  }
  return true;
}

/** Nobody watches the output, so its end goes into the error. */
async function buildQuietly(
  context: DeployContext,
  { manifest, files }: { readonly manifest: Manifest; readonly files: ParseManifestOptions },
  build: BuildSpec,
) {
  requireProgram("docker", "the Docker CLI");
  let output = "";
  const note = (text: string) => {
    output = text;
  };
  try {
    return await new ImageBuilder({ ...context, note }, manifest, files).build(build, {
      isQuiet: true,
    });
  } catch (error) {
    if (output === "") throw error;
    const [last, ...before] = output.slice(-1_000).trim().split("\n").slice(-8).reverse();
    throw new DeployError(
      "failed",
      [`The build of ${build.service} failed: ${last}`, ...before.reverse()].join("\n"),
    );
  }
}
