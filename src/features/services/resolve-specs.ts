import { withSecretsRestored } from "../../api/views/hide-secrets.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import { withoutRoomWait } from "../../model/spec/room-wait.ts";
import { clusterVersionOf, pinValueVersions } from "../../model/state/index.ts";
import { roomWaitMinVersion } from "../../model/state/scheduling/room.ts";
import { withTaskPerCopy } from "../../model/state/volumes/step-copies.ts";
import type { FactsSource } from "../../node/facts.ts";
import { type PinImage, type SharedPinOptions, withPinnedImages } from "../images/pin-images.ts";
import { type FindPlatformImages, withPlatformImages } from "../images/resolve-platforms.ts";
import { type IsPortTaken, withAssignedPorts } from "./assign-ports.ts";

export type ResolveDeps = FactsSource & {
  readonly pinImage: PinImage;
  readonly findPlatformImages?: FindPlatformImages;
  readonly isPortTaken: IsPortTaken;
};

/**
 * Fills in what submitted specs leave open: hidden values, the tasks of `pre_start`, ports, image
 * digests and platforms, and secret versions.
 */
export async function resolveSpecs(
  { facts, pinImage: pin, findPlatformImages, isPortTaken }: ResolveDeps,
  submitted: readonly ServiceSpec[],
  pinOptions: SharedPinOptions,
  removed: readonly ServiceSpec[] = [],
) {
  const isMixed = clusterVersionOf(facts().state) < roomWaitMinVersion;
  const readable = isMixed ? submitted.map(withoutRoomWait) : submitted;
  const restored = withTaskPerCopy(facts().state, withSecretsRestored(readable, facts().state));
  const specs = await withAssignedPorts(restored, facts(), isPortTaken, removed);
  const options: SharedPinOptions = { ...pinOptions, pinnedBuilds: new Map() };
  const pinned = await withPinnedImages(specs, facts().state, { pin, ...options });
  const withImages = await withPlatformImages(pinned, facts().state, {
    findPlatformImages,
    ...options,
  });
  return withImages.map((spec) => pinValueVersions(facts().state, spec));
}
