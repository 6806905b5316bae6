import { CodedError } from "../../../lib/index.ts";
import { parseImageFingerprint } from "../../../model/spec/index.ts";
import type { ReadImageUser } from "../image-user.ts";
import type { ImageDeps } from "./image-deps.ts";

export function createImageUserReader({
  localImages,
  peers,
  registries,
}: ImageDeps): ReadImageUser {
  return async (image, options) => {
    const copy =
      (await localImages.find(image, options).catch(() => undefined)) ??
      (await peers.holders(image, options)).holders[0];
    if (copy?.user !== undefined) return copy.user;
    if (options.pullsFor && parseImageFingerprint(image) === undefined)
      await registries.pull(image, options);
    const pulled = await localImages.find(image, options);
    if (pulled?.user === undefined) throw new CodedError("not_found", "no reachable node has it");
    if (options.pullsFor) localImages.record(image, pulled, "pulled");
    return pulled.user;
  };
}
