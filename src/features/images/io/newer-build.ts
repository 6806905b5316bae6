// Finds out whether a deployed image was built later than a client's local one.
//
// An image's own creation time cannot tell: a cached build keeps that of its first run, and each
// host has its own clock. So clients and nodes exchange only how long ago a build last ran.

import type { RouteResponse } from "../../../api/contract/routes.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import type { Abortable } from "../../../lib/index.ts";
import { type ContainerImage, listVariants } from "../../../model/spec/images/platform-images.ts";
import {
  containersOf,
  isPinned,
  oneOffOrigin,
  type TaskTemplate,
  withoutPin,
} from "../../../model/spec/index.ts";
import { imagesOf, type Service } from "../../../model/state/index.ts";
import type { ImageDeps } from "./image-deps.ts";

const peerTimeoutMs = 3_000;

type Deps = Pick<ImageDeps, "state" | "ledger" | "clock" | "peers">;
type Comparison = RouteResponse<"compareBuild">;

/** Records the local build, and compares it with the deployed builds of the same name. */
export async function compareBuild(
  deps: Deps,
  { namespace, image, ageMs, dryRun }: RouteRequest<"compareBuild">["body"],
  options: Abortable,
): Promise<Comparison> {
  const { state, ledger, clock } = deps;
  if (!dryRun) ledger.recordBuild(image, clock.now() - ageMs);
  // Nothing is newer than a build that has just run.
  if (ageMs === 0) return { newer: null, commits: [] };
  const others = new Map<string, { service: Service; container: ContainerImage }>();
  for (const service of state.get().services.values()) {
    const { spec } = service;
    // A one-off job may try an image that nobody has chosen to deploy.
    if (spec.namespace !== namespace || oneOffOrigin(spec) !== undefined) continue;
    for (const { template: container } of containersOf(spec.template)) {
      const hasSameName =
        isPinned(container.image) && withoutPin(container.image) === withoutPin(image);
      if (hasSameName && !listVariants(container).includes(image))
        others.getOrInsert(container.image, { service, container });
    }
  }
  let newer: Comparison["newer"] = null;
  for (const { service, container } of others.values()) {
    const { platformImages } = container;
    const deployed = { image: container.image, ...(platformImages && { platformImages }) };
    const buildAgeMs = await findBuildAge(deps, container.image, options);
    const deployedAgeMs = buildAgeMs ?? findDeployAge(service, container.image, clock.now());
    if (deployedAgeMs !== undefined && deployedAgeMs < (newer?.ageMs ?? ageMs))
      newer = { ...deployed, ageMs: deployedAgeMs };
  }
  return { newer, commits: [] };
}

/** Asks every node, since each client may have connected to another. */
async function findBuildAge(deps: Deps, image: string, { signal }: Abortable) {
  const { peers, ledger, clock } = deps;
  const { results } = await peers.fanOut(
    peers.nodes(),
    (peer, options) => peers.request(peer, { kind: "build", image }, options),
    { signal, timeoutMs: peerTimeoutMs },
  );
  const builds = [ledger.findBuild(image, clock.now()) ?? null, ...results].filter(
    (build) => build !== null,
  );
  if (builds.length === 0) return undefined;
  return Math.min(...builds.map(({ ageMs }) => ageMs));
}

/** For an image whose build no node knows: how long ago its first known revision was created. */
function findDeployAge({ revisions = [], templates }: Service, image: string, nowMs: number) {
  const hasImage = (template: TaskTemplate | undefined) =>
    template && imagesOf(template).has(image);
  const first = revisions.find(({ revision }) => hasImage(templates.get(revision)));
  // A rollback stores the template under a new revision, but the image is as old as its source.
  const origin = revisions.find(({ revision }) => revision === first?.source) ?? first;
  return origin?.atMs === undefined ? undefined : Math.max(0, nowMs - origin.atMs);
}
