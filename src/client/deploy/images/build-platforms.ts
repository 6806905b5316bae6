// Works out which platforms a build may target, from the nodes that may run it.

import type { NodeView } from "../../../api/contract/index.ts";
import { toKnownNode } from "../../../api/views/known-nodes.ts";
import {
  isPlatformCompatible,
  normalizePlatform,
  toImagePlatform,
} from "../../../model/spec/images/platform.ts";
import {
  type BuildSpec,
  containersOf,
  type Manifest,
  parseServiceContext,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import { findUnmetConstraint } from "../../../model/state/constraints.ts";

/**
 * Returns the platforms that suit a build, that of the most nodes first. The list is empty if
 * neither the file nor a node names one, and the engine then builds for its own.
 */
export function listBuildPlatforms(
  build: BuildSpec,
  manifest: Manifest,
  nodes: readonly NodeView[],
): readonly string[] {
  const ofNodes = listNodePlatforms(nodes, findUsers(build, manifest));
  // A bare `linux` leaves the architecture open.
  const listed = build.keys.platforms.filter((each) => !normalizePlatform(each).endsWith("/"));
  if (listed.length === 0) return ofNodes;
  const fitting = ofNodes.flatMap(
    (node) => listed.find((each) => isPlatformCompatible(normalizePlatform(each), node)) ?? [],
  );
  return fitting.length > 0 ? [...new Set(fitting)] : listed;
}

/**
 * Returns the platforms of the nodes that may run the services, the most common first. Nodes that
 * are down or drained come last, but still count, so that maintenance does not change a build.
 */
export function listNodePlatforms(
  nodes: readonly NodeView[],
  services: readonly ServiceSpec[] = [],
): readonly string[] {
  const withEngine = nodes.filter(
    (view) => view.platform !== "" && toKnownNode(view).report?.runtime !== "process",
  );
  const byPlatform = [...Map.groupBy(withEngine, ({ platform }) => toImagePlatform(platform))];
  const mayRun = (spec: ServiceSpec, view: NodeView) =>
    findUnmetConstraint(spec, toKnownNode(view)) === undefined;
  // A service that no node may run yet says nothing about the platform.
  const placeable = services.filter((spec) => withEngine.some((view) => mayRun(spec, view)));
  const common = byPlatform.filter(([, views]) =>
    placeable.every((spec) => views.some((view) => mayRun(spec, view))),
  );
  const countAvailable = (views: readonly NodeView[]) =>
    views.filter(({ status, eligibility }) => status === "ready" && eligibility === "active")
      .length;
  return (common.length > 0 ? common : byPlatform)
    .sort(([a, ofA], [b, ofB]) => countAvailable(ofB) - countAvailable(ofA) || (a < b ? -1 : 1))
    .map(([platform]) => platform);
}

/** Returns the services that run the image of a build, or an image that is based on it. */
export function findUsers(build: BuildSpec, { builds = [], services }: Manifest): ServiceSpec[] {
  const related = new Set([build]);
  for (const { service } of related) {
    for (const other of builds) {
      const bases = Object.values(other.keys.additional_contexts).map(parseServiceContext);
      if (bases.includes(service)) related.add(other);
    }
  }
  const images = new Set([...related].map(({ image }) => image));
  return services.filter(({ template }) =>
    containersOf(template).some((each) => images.has(each.template.image)),
  );
}
