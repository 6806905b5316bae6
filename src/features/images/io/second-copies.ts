// Replicates images that no registry has to a second node.

import { type Abortable, selectChanges, startController } from "../../../lib/index.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { runsOn } from "../../../model/spec/images/platform.ts";
import { fingerprintIn, withoutPin } from "../../../model/spec/index.ts";
import type { Warnings } from "../../../node/feature.ts";
import { imageUses } from "../image-uses.ts";
import type { Bringer } from "./bringer.ts";
import type { ImageParts } from "./image-parts.ts";

/** Lets a rollout go first, since it usually creates the second copy anyway. */
const delayMs = 10_000;
/** Pruned images and failed nodes are found by polling. A pass may ask every node, so it scales. */
const resyncPerNodeMs = 10_000;
const maxResyncMs = 600_000;

/**
 * Keeps two copies of each image that no registry has, and warns of those that have none. A single
 * copy would be lost with its node, just when the tasks have to start elsewhere.
 */
export function keepSecondCopies(parts: ImageParts, bringer: Pick<Bringer, "bring">): Warnings {
  const { self, state, peers, clock, logger, signal } = parts;
  let lost: readonly string[] = [];
  const reconcile = async () => {
    const found = await findScarceImages(parts, { signal });
    // One node reports for the cluster.
    lost = peers.machines()[0]?.id === self ? found.lost : [];
    const failures: unknown[] = [];
    for (const image of found.toCopy) {
      await bringer.bring(image, { signal }).catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) throw failures[0];
  };
  startController({
    watch: [selectChanges(state, ({ services, nodes }) => [services, nodes])],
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
async function findScarceImages(parts: ImageParts, options: Abortable) {
  const { self, state, peers, own } = parts;
  const found: { toCopy: string[]; lost: string[] } = { toCopy: [], lost: [] };
  const unserved = [...imageUses(state.get())].filter(
    ([image, { services }]) => services.length > 0 && fingerprintIn(image) !== undefined,
  );
  if (unserved.length === 0) return found;
  const platform = await parts.platform(options);
  const keepers = peers
    .machines()
    .filter((each) => each.platform === platform)
    .slice(0, 2);
  if (!keepers.some(({ id }) => id === self)) return found;
  for (const [image, { services }] of unserved) {
    if (await own.keep(image, options)) continue;
    const { holders, silent } = await peers.holders(image, options);
    const [only, other] = holders;
    if (only === undefined && silent === "")
      found.lost.push(`${withoutPin(image)} of ${services.join(", ")}`);
    if (only === undefined || other !== undefined || !runsOn(only.platform, platform)) continue;
    if (keepers.find(({ id }) => id !== only.machine.id)?.id === self) found.toCopy.push(image);
  }
  return found;
}
