// Pins the image tags of submitted services to digests.

import { serviceKey } from "../../lib/index.ts";
import type { PlatformImages } from "../../model/spec/images/platform-images.ts";
import type { RegistryLogin } from "../../model/spec/images/registry-login.ts";
import {
  containersOf,
  findHookContainer,
  isPinned,
  neverPulls,
  oneOffOrigin,
  parseImageFingerprint,
  type ServiceSpec,
  type TaskTemplate,
  withoutPin,
} from "../../model/spec/index.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";

/** What a node's copy of a build tells about its platforms. */
type BuildPlatforms = { readonly platform: string; readonly variants?: PlatformImages | undefined };

export type PinOptions = {
  readonly namespace: string;
  /** The value of `pull_policy`. */
  readonly policy?: string | undefined;
  /** The pinned image that the service currently runs under this tag. */
  readonly running?: string | undefined;
  /** No task needs the image now, so it may be missing. */
  readonly isUnused?: boolean;
  /** Credentials to try before the stored ones. */
  readonly logins?: readonly RegistryLogin[];
  /**
   * The local builds that this deploy has pinned, by reference. Pinning fills it, so that the
   * lookup of their platforms does not inspect them again.
   */
  readonly pinnedBuilds?: Map<string, BuildPlatforms>;
  readonly isDryRun: boolean;
  readonly warn?: (notice: string) => void;
  readonly signal: AbortSignal;
};

/** The options shared by all images of one deploy. */
export type SharedPinOptions = Omit<PinOptions, "namespace" | "running">;

/** Pins an image by registry digest or by content. Returns undefined if neither is known. */
export type PinImage = (image: string, options: PinOptions) => Promise<string | undefined>;

/**
 * Returns the specs with immutable image references. An unchanged tag keeps its running pin, so a
 * tag that moves in the registry changes nothing unexpectedly. The exceptions are a pull policy,
 * and a new build of an image that no registry has. `policy` overrides that of every service that
 * pulls.
 */
export async function withPinnedImages(
  specs: readonly ServiceSpec[],
  { services }: ClusterState,
  { pin, ...options }: { readonly pin: PinImage } & SharedPinOptions,
): Promise<readonly ServiceSpec[]> {
  const pins = new Map<string, Promise<string | undefined>>();
  /** Resolves one container's image. `before` is the image that it runs now. */
  const resolveImage = async (
    { namespace, mode, autoscale }: ServiceSpec,
    { image, pullPolicy }: Pick<TaskTemplate, "image" | "pullPolicy">,
    before: string | undefined,
  ) => {
    if (isPinned(image) || image.startsWith("/")) return image;
    const running = before !== undefined && withoutPin(before) === image ? before : undefined;
    const policy = neverPulls(pullPolicy) ? pullPolicy : (options.policy ?? pullPolicy);
    if (running && policy === undefined && parseImageFingerprint(running) === undefined)
      return running;
    const isUnused = mode.kind === "replicated" && mode.replicas === 0 && autoscale === undefined;
    const request = { namespace, policy, running, ...(isUnused && { isUnused }) };
    const pinned = pins.getOrInsertComputed(JSON.stringify([image, request]), () =>
      pin(image, { ...options, ...request }),
    );
    return (await pinned) ?? image;
  };
  return await Promise.all(
    specs.map(async (spec) => {
      const { template } = spec;
      const before = services.get(serviceKeyOf(spec))?.spec.template;
      const image = await resolveImage(spec, template, findRunningImage(spec, services));
      const { pod } = template;
      if (pod === undefined) return { ...spec, template: { ...template, image } };
      const others = await Promise.all(
        pod.others.map(async (other) => {
          const same = before?.pod?.others.find(({ name }) => name === other.name);
          return { ...other, image: await resolveImage(spec, other, same?.image) };
        }),
      );
      return { ...spec, template: { ...template, image, pod: { ...pod, others } } };
    }),
  );
}

/** The deployed image whose pin the main container keeps if its tag is unchanged. */
function findRunningImage(
  spec: ServiceSpec,
  services: ClusterState["services"],
): string | undefined {
  const name = oneOffOrigin(spec);
  const origin = name === undefined ? undefined : services.get(serviceKey(spec.namespace, name));
  // A hook must get the same pin as its service, also after only the service was rolled back.
  if (spec.hook !== undefined && !spec.hook.hasOwnImage)
    return origin && findHookContainer(spec, origin.spec)?.template.image;
  const own = services.get(serviceKeyOf(spec))?.spec.template.image;
  if (own !== undefined) return own;
  // A one-off job uses the same pin as the service that it was created from.
  return (origin ? containersOf(origin.spec.template) : [])
    .map(({ template }) => template.image)
    .find((image) => withoutPin(image) === spec.template.image);
}
