// Replicates images that a registry may not serve to a second node.

import {
  type Abortable,
  type ServiceKey,
  selectChanges,
  splitServiceKey,
  startController,
} from "../../../lib/index.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { isPlatformCompatible } from "../../../model/spec/images/platform.ts";
import { isPinned, parseImageFingerprint, withoutPin } from "../../../model/spec/index.ts";
import {
  type ClusterState,
  credentialNamesForImage,
  findStoredValue,
  tasksOf,
  templatesByService,
} from "../../../model/state/index.ts";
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
 * copy would be lost with its node, just when the tasks have to start elsewhere. Images pulled
 * with a credential get a second copy too, because it may have expired by then.
 */
export function startImageReplication(
  deps: ImageDeps,
  fetcher: Pick<ImageFetcher, "ensure">,
): Warnings {
  const { self, state, peers, clock, logger, signal } = deps;
  let lost: readonly string[] = [];
  const resyncMs = () =>
    Math.min(Math.max(2, state.get().nodes.size) * resyncPerNodeMs, maxResyncMs);
  // Replicated images are checked once per resync, not whenever any service changes.
  let verified = { atMs: clock.monotonic(), nodes: state.get().nodes, images: new Set<string>() };
  const reconcile = async () => {
    const { nodes } = state.get();
    if (nodes !== verified.nodes || clock.monotonic() - verified.atMs > resyncMs() / 2)
      verified = { atMs: clock.monotonic(), nodes, images: new Set() };
    const found = await findUnderReplicatedImages(deps, verified.images, { signal });
    for (const image of found.replicated) verified.images.add(image);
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
    resyncMs,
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
async function findUnderReplicatedImages(
  deps: ImageDeps,
  verified: ReadonlySet<string>,
  options: Abortable,
) {
  const { self, state, peers, localImages } = deps;
  const found: Record<"toCopy" | "lost" | "replicated", string[]> = {
    toCopy: [],
    lost: [],
    replicated: [],
  };
  const atRisk = [...imageUses(state.get())].filter(
    ([image, { services }]) =>
      !verified.has(image) && needsSecondCopy(state.get(), image, services),
  );
  if (atRisk.length === 0) return found;
  const platform = await deps.platform(options);
  const replicaNodes = peers
    .nodes()
    .filter((each) => each.platform === platform)
    .slice(0, 2);
  if (!replicaNodes.some(({ id }) => id === self)) return found;
  for (const [image, { services }] of atRisk) {
    if (await localImages.keep(image, options)) continue;
    const { holders, errorText } = await peers.holders(image, options);
    const [only, other] = holders;
    if (other !== undefined) found.replicated.push(image);
    if (only === undefined && errorText === "" && parseImageFingerprint(image) !== undefined)
      found.lost.push(`${withoutPin(image)} of ${services.join(", ")}`);
    if (only === undefined || other !== undefined || !isPlatformCompatible(only.platform, platform))
      continue;
    if (replicaNodes.find(({ id }) => id !== only.node.id)?.id === self) found.toCopy.push(image);
  }
  return found;
}

function needsSecondCopy(
  state: ClusterState,
  image: string,
  services: readonly ServiceKey[],
): boolean {
  if (services.length === 0 || !isPinned(image)) return false;
  if (parseImageFingerprint(image) !== undefined) return true;
  const namespaces = services.map((key) => splitServiceKey(key).namespace);
  const logins = credentialNamesForImage(namespaces, image);
  if (!logins.some((name) => findStoredValue(state, { kind: "login", name }))) return false;
  const tasks = services
    .flatMap((key) => tasksOf(state, key))
    .filter(({ desired }) => desired === "running");
  return tasks.every(({ nodeId }) => nodeId === tasks[0]?.nodeId);
}
