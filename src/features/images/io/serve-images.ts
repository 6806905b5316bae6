import type { ImageCopy } from "../../../api/contract/index.ts";
import { parseImageFingerprint } from "../../../model/spec/index.ts";
import type { ImageDeps } from "./image-deps.ts";
import type { ImageFetcher } from "./image-fetcher.ts";
import { listLocalImageCopies, pruneLocalImages } from "./image-gc.ts";
import { SingleFlight } from "./single-flight.ts";

/** Serves other nodes' requests for this node's images. */
export function serveImages(deps: ImageDeps, fetcher: ImageFetcher): void {
  const { peers, localImages, signal } = deps;
  const pruning = new SingleFlight<ImageCopy[]>(signal);
  peers.serve({
    find: async (image, options) => (await localImages.find(image, options)) ?? null,
    keep: async (image, options) => (await localImages.keep(image, options)) !== undefined,
    pack: (image, options) => localImages.pack(image, options),
    take: async (image, options) => {
      fetcher.endBackoff(image);
      const { bytes } = await fetcher.ensure(image, options);
      if (parseImageFingerprint(image) !== undefined) await localImages.name(image, options);
      return bytes;
    },
    retry: async (image) => {
      fetcher.endBackoff(image);
      return null;
    },
    build: async (image) => deps.ledger.findBuild(image, deps.clock.now()) ?? null,
    list: (_, options) => listLocalImageCopies(deps, options),
    transfers: async () => fetcher.transfers(),
    unused: (_, options) => pruneLocalImages(deps, { ...options, which: "unused", isDryRun: true }),
    prune: (_, options) =>
      pruning.join(
        "all",
        (shared) => pruneLocalImages(deps, { ...shared, which: "unused" }),
        options,
      ),
  });
}
