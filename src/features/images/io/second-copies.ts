import type { Abortable } from "../../../lib/index.ts";
import { runsOn } from "../../../model/spec/images/platform.ts";
import { fingerprintIn } from "../../../model/spec/index.ts";
import { imageUses } from "../image-uses.ts";
import type { Bringer } from "./bringer.ts";
import type { ImageParts } from "./image-parts.ts";

/** The images that services run and no registry has. */
export function unservedImages({ state }: ImageParts): readonly string[] {
  return [...imageUses(state.get())]
    .filter(([image, { services }]) => services.length > 0 && fingerprintIn(image) !== undefined)
    .map(([image]) => image);
}

/**
 * An image that one machine alone has would be lost with it, just when its tasks have to start
 * elsewhere. The first other machine of its platform takes a copy.
 */
export async function takeSecondCopies(
  parts: ImageParts,
  bringer: Bringer,
  wanted: Abortable,
): Promise<void> {
  const { self, peers, own } = parts;
  const platform = await parts.platform(wanted);
  const keepers = peers
    .machines()
    .filter((each) => each.platform === platform)
    .slice(0, 2);
  if (!keepers.some(({ id }) => id === self)) return;
  const failures: unknown[] = [];
  for (const image of unservedImages(parts)) {
    if (await own.keep(image, wanted)) continue;
    const [only, other] = (await peers.holders(image, wanted)).holders;
    if (only === undefined || other !== undefined || !runsOn(only.platform, platform)) continue;
    if (keepers.find(({ id }) => id !== only.machine.id)?.id !== self) continue;
    await bringer.bring(image, wanted).catch((error: unknown) => failures.push(error));
  }
  if (failures.length > 0) throw failures[0];
}
