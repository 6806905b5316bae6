import type { ServiceKey } from "../../lib/index.ts";
import { type ContainerImage, listVariants } from "../../model/spec/images/platform-images.ts";
import { containersOf, neverPulls } from "../../model/spec/index.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { imagesOf, serviceKeyOf, templatesByService } from "../../model/state/index.ts";
import { listFormerSpecs, noReleases } from "../../model/state/releases/release.ts";

type Use = { readonly services: ServiceKey[]; readonly rollbacks: ServiceKey[] };

/** Maps each image to the services that run it or can roll back to it. */
export function imageUses({
  services,
  releases = noReleases,
}: ClusterState): ReadonlyMap<string, Use> {
  const uses = new Map<string, Use>();
  for (const [key, { spec, templates }] of services) {
    const current = imagesOf(spec.template);
    for (const image of new Set([...current, ...templates.values().flatMap(imagesOf)])) {
      const use = uses.getOrInsert(image, { services: [], rollbacks: [] });
      (current.has(image) ? use.services : use.rollbacks).push(key);
    }
  }
  for (const spec of releases.values().flatMap(listFormerSpecs)) {
    const key = serviceKeyOf(spec);
    for (const image of imagesOf(spec.template)) {
      const { rollbacks } = uses.getOrInsert(image, { services: [], rollbacks: [] });
      if (!rollbacks.includes(key)) rollbacks.push(key);
    }
  }
  return uses;
}

const containersByImage = new WeakMap<object, ReadonlyMap<string, readonly ContainerImage[]>>();

/** Returns the containers of all revisions that run an image on some platform. */
export function findContainersWith(state: ClusterState, image: string): readonly ContainerImage[] {
  // Every start of a task asks, but templates change rarely.
  const index = containersByImage.getOrInsertComputed(templatesByService(state), () => {
    const containers = new Map<string, ContainerImage[]>();
    const templates = state.services.values().flatMap((service) => service.templates.values());
    for (const { template } of templates.flatMap(containersOf))
      for (const variant of listVariants(template))
        containers.getOrInsert(variant, []).push(template);
    return containers;
  });
  return index.get(image) ?? [];
}

/** Whether the image is in use, and only by containers whose pull policy forbids pulling. */
export function isNeverPulled({ services }: ClusterState, image: string): boolean {
  const users = [...services.values()]
    .flatMap(({ spec }) => containersOf(spec.template))
    .filter(({ template }) => template.image === image);
  return users.length > 0 && users.every(({ template }) => neverPulls(template.pullPolicy));
}
