import type { ImageCopy } from "../../../api/contract/index.ts";
import { fingerprintIn } from "../../../model/spec/index.ts";
import type { Bringer } from "./bringer.ts";
import { cleanImages, listCopies } from "./cleaner.ts";
import type { ImageParts } from "./image-parts.ts";
import { SharedWork } from "./shared-work.ts";

/** Serves other nodes' requests for this node's images. */
export function serveImages(parts: ImageParts, bringer: Bringer): void {
  const { peers, own, signal } = parts;
  const pruning = new SharedWork<ImageCopy[]>(signal);
  peers.serve({
    find: async (image, wanted) => (await own.find(image, wanted)) ?? null,
    keep: async (image, wanted) => (await own.keep(image, wanted)) !== undefined,
    pack: (image, wanted) => own.pack(image, wanted),
    take: async (image, wanted) => {
      const { bytes } = await bringer.bring(image, wanted);
      if (fingerprintIn(image) !== undefined) await own.name(image, wanted);
      return bytes;
    },
    list: (_, wanted) => listCopies(parts, wanted),
    transfers: async () => bringer.transfers(),
    unused: (_, wanted) => cleanImages(parts, { ...wanted, which: "unused", isDryRun: true }),
    prune: (_, wanted) =>
      pruning.join("all", (shared) => cleanImages(parts, { ...shared, which: "unused" }), wanted),
  });
}
