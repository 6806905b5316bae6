// Replicates images that no registry has to a second node.

import { type Abortable, selectChanges, startController } from "../../../lib/index.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { isPlatformCompatible } from "../../../model/spec/images/platform.ts";
import { parseImageFingerprint, withoutPin } from "../../../model/spec/index.ts";
import { templatesByService } from "../../../model/state/index.ts";
import type { Warnings } from "../../../node/feature.ts";
import { imageUses } from "../image-uses.ts";
import type { ImageDeps } from "./image-deps.ts";
import type { ImageFetcher } from "./image-fetcher.ts";

/** Lets a rollout go first, since it usually creates the second copy anyway. */
const delayMs = 10_000;
/** Pruned images and failed nodes are found by polling. A pass may ask every node, so it scales. */
const resyncPerNodeMs = 10_000;
const maxResyncMs = 600_000;

/**
 * Keeps two copies of each image that no registry has, and warns of those that have none. A single
 * copy would be lost with its node, just when the tasks have to start elsewhere.
 */
export function startImageReplication(
  deps: ImageDeps,
  fetcher: Pick<ImageFetcher, "ensure">,
): Warnings {
  const { self, state, peers, clock, logger, signal } = deps;
  let lost: readonly string[] = [];
  const reconcile = async () => {
    const found = await findUnderReplicatedImages(deps, { signal });
    // One node reports for the cluster.
    lost = peers.nodes()[0]?.id === self ? found.lost : [];
    const failures: unknown[] = [];
    for (const image of found.toCopy) {
      await fetcher.ensure(image, { signal }).catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) throw failures[0];
  };
  startController({
    watch: [selectChanges(state, (now) => [templatesByService(now), now.nodes])],
    reconcile,
    delayMs,
    resyncMs: () => Math.min(Math.max(2, state.get().nodes.size) * resyncPerNodeMs, maxResyncMs),
    retryMaxMs: maxResyncMs,
    failureMessage: "failed to replicate image to a second node",
    clock,
    logger,
    signal,
  });
  return () => {
    if (lost.length === 0) return [];
    const summary = `new tasks cannot start: no reachable node has the image ${lost.join("; ")}`;
    const remedy = "Build or push the image again, and deploy its project.";
    return [nodeWarning("image_lost", summary, { remedy })];
  };
}

/** The first two nodes of each platform take the copies. `lost` names each image with its services. */
async function findUnderReplicatedImages(deps: ImageDeps, options: Abortable) {
  const { self, state, peers, localImages } = deps;
  const found: { toCopy: string[]; lost: string[] } = { toCopy: [], lost: [] };
  const withoutRegistry = [...imageUses(state.get())].filter(
    ([image, { services }]) => services.length > 0 && parseImageFingerprint(image) !== undefined,
  );
  if (withoutRegistry.length === 0) return found;
  const platform = await deps.platform(options);
  const replicaNodes = peers
    .nodes()
    .filter((each) => each.platform === platform)
    .slice(0, 2);
  if (!replicaNodes.some(({ id }) => id === self)) return found;
  for (const [image, { services }] of withoutRegistry) {
    if (await localImages.keep(image, options)) continue;
    const { holders, errorText } = await peers.holders(image, options);
    const [only, other] = holders;
    if (only === undefined && errorText === "")
      found.lost.push(`${withoutPin(image)} of ${services.join(", ")}`);
    if (only === undefined || other !== undefined || !isPlatformCompatible(only.platform, platform))
      continue;
    if (replicaNodes.find(({ id }) => id !== only.node.id)?.id === self) found.toCopy.push(image);
  }
  return found;
}
