import { type Abortable, CodedError } from "../../../lib/index.ts";
import { listImageBlobs } from "../../../model/spec/image-manifest.ts";
import { toEngineTag } from "../../../model/spec/index.ts";
import { writeImageArchive } from "./archive.ts";
import type { ImageDeps } from "./image-deps.ts";

/** `read` returns a `docker load` archive, until this is disposed. */
export type ExportedImage = Disposable & {
  readonly platform: string;
  readonly read: () => AsyncIterable<Uint8Array>;
};

/** Exports an image from any node that has it, whether or not this node could run it. */
export async function exportImage(
  { localImages, peers, content }: ImageDeps,
  image: string,
  { signal }: Abortable,
): Promise<ExportedImage> {
  const own = await localImages.find(image, { signal }).catch(() => undefined);
  const holder = own ? undefined : (await peers.holders(image, { signal })).holders[0];
  const platform = (own ?? holder)?.platform;
  if (platform === undefined)
    throw new CodedError("not_found", "No reachable node has it. Build or push it again.");
  const manifest = holder
    ? await peers.request(holder.node, { kind: "pack", image }, { signal })
    : await localImages.pack(image, { signal });
  const blobs = listImageBlobs(manifest);
  using held = new DisposableStack();
  held.use(content.hold(blobs.map(({ digest }) => digest)));
  if (holder)
    for (const blob of blobs) await content.fetch(blob, { from: [holder.node.id], signal });
  const read = () => writeImageArchive(manifest, content, { tag: toEngineTag(image), reused: 0 });
  return Object.assign(held.move(), { platform, read });
}
