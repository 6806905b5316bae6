import { serviceKey } from "../../lib/index.ts";
import {
  containersOf,
  fingerprintIn,
  isPinned,
  neverPulls,
  originOf,
  type ServiceSpec,
  type TaskTemplate,
  withoutPin,
} from "../../model/spec/index.ts";
import { type ClusterState, keyOf } from "../../model/state/index.ts";

export type PinOptions = {
  readonly namespace: string;
  /** As `pull_policy` says it. */
  readonly policy?: string | undefined;
  /** What the service has under that name now. */
  readonly running?: string | undefined;
  readonly isDryRun: boolean;
  readonly warn?: (notice: string) => void;
  readonly signal: AbortSignal;
};

/** What holds for all images of one submission. */
export type Pinning = Omit<PinOptions, "namespace" | "running">;

/** The image with its digest or its content; undefined where nobody can tell either. */
export type PinImage = (image: string, options: PinOptions) => Promise<string | undefined>;

/**
 * Services whose images mean the same for ever: with the digest that their tag stands for.
 * While a file names the tag that runs already, what runs is kept: a tag that was moved in
 * its registry changes nothing behind anybody's back. Only a pull policy changes that, or
 * another build of an image that no registry has. A `policy` given here goes before that of
 * services which pull at all.
 */
export async function withPinnedImages(
  specs: readonly ServiceSpec[],
  { services }: ClusterState,
  { pin, ...options }: { readonly pin: PinImage } & Pinning,
): Promise<readonly ServiceSpec[]> {
  const pins = new Map<string, Promise<string | undefined>>();
  /** The image to keep for one that a file names, where `before` is what runs in its place. */
  const kept = async (
    { namespace }: ServiceSpec,
    { image, pullPolicy }: Pick<TaskTemplate, "image" | "pullPolicy">,
    before: string | undefined,
  ) => {
    if (isPinned(image) || image.startsWith("/")) return image;
    const running = before !== undefined && withoutPin(before) === image ? before : undefined;
    const policy = neverPulls(pullPolicy) ? pullPolicy : (options.policy ?? pullPolicy);
    if (running && policy === undefined && fingerprintIn(running) === undefined) return running;
    const asked = { namespace, policy, running };
    const pinned = pins.getOrInsertComputed(JSON.stringify([image, asked]), () =>
      pin(image, { ...options, ...asked }),
    );
    return (await pinned) ?? image;
  };
  return await Promise.all(
    specs.map(async (spec) => {
      const { template } = spec;
      const before = services.get(keyOf(spec))?.spec.template;
      const image = await kept(spec, template, before?.image ?? imageOfOrigin(spec, services));
      const { pod } = template;
      if (pod === undefined) return { ...spec, template: { ...template, image } };
      const others = await Promise.all(
        pod.others.map(async (other) => {
          const same = before?.pod?.others.find(({ name }) => name === other.name);
          return { ...other, image: await kept(spec, other, same?.image) };
        }),
      );
      return { ...spec, template: { ...template, image, pod: { ...pod, others } } };
    }),
  );
}

/** A one-off runs what the service that it was made of runs under that name. */
function imageOfOrigin(spec: ServiceSpec, services: ClusterState["services"]): string | undefined {
  const name = originOf(spec);
  const origin = name === undefined ? undefined : services.get(serviceKey(spec.namespace, name));
  return (origin ? containersOf(origin.spec.template) : [])
    .map(({ template }) => template.image)
    .find((image) => withoutPin(image) === spec.template.image);
}
