// Builds the specs of an automatic update.

import type { ServiceSpec, TaskTemplate } from "../../model/spec/index.ts";
import { runsOncePerRevision } from "../../model/spec/service-queries.ts";
import { isNeverUpdated } from "../../model/state/automation/newer-images.ts";
import { type ClusterState, sameValue } from "../../model/state/index.ts";
import { isMigration } from "../../model/state/migrations.ts";
import { listProjectServices } from "../../model/state/releases/project-services.ts";
import type { Update } from "./project.ts";

/** Returns the changed specs. They differ from the deployed ones only in their images. */
export function planRelease(
  state: ClusterState,
  namespace: string,
  updates: readonly Update[],
): ServiceSpec[] {
  const specs: ServiceSpec[] = [];
  for (const { spec } of listProjectServices(state, namespace)) {
    if (isNeverUpdated(state, spec)) continue;
    // A service must not start a new image without the migrations that came with it.
    const goesAlong =
      runsOncePerRevision(spec) &&
      (spec.autoUpdate || (spec.hook && !spec.hook.hasOwnImage) || isMigration(spec, state));
    const images = new Map<string, string>();
    for (const { followers, image } of updates) {
      for (const follower of followers)
        if (goesAlong || follower.spec.name === spec.name) images.set(follower.image, image);
    }
    const template = replaceImages(spec.template, images);
    if (!sameValue(template, spec.template)) specs.push({ ...spec, template });
  }
  return specs;
}

function replaceImages(template: TaskTemplate, images: ReadonlyMap<string, string>): TaskTemplate {
  const replace = <Container extends { readonly image: string }>(container: Container) => ({
    ...container,
    image: images.get(container.image) ?? container.image,
  });
  const { pod } = template;
  return replace(
    pod ? { ...template, pod: { ...pod, others: pod.others.map(replace) } } : template,
  );
}
