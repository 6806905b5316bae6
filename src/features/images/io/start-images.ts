import { bindHandlers } from "../../../api/server/handler.ts";
import { type Abortable, abortOnDispose, startController } from "../../../lib/index.ts";
import { isPinned } from "../../../model/spec/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import type { PinImage } from "../pin-images.ts";
import { Bringer } from "./bringer.ts";
import { cleanImages } from "./cleaner.ts";
import { imageHandlers } from "./image-handlers.ts";
import type { ImageParts, Registries } from "./image-parts.ts";
import { ImagePeers } from "./image-peers.ts";
import { Ledger } from "./ledger.ts";
import { OwnImages } from "./own-images.ts";
import { pinImage } from "./pins.ts";
import { keepSecondCopies } from "./second-copies.ts";
import { serveImages } from "./serve-images.ts";

const cleanEveryMs = 3_600_000;
const cleanDelayMs = 10_000;

/** Starts image pinning, fetching, replication and garbage collection on this node. */
export function startImages(context: NodeContext, registries: Registries) {
  const parts = partsOf(context, registries);
  const bringer = new Bringer(parts);
  serveImages(parts, bringer);
  const hasImages = context.runtime.images !== undefined;
  if (hasImages) startCleanup(parts);
  const warnings = hasImages ? keepSecondCopies(parts, bringer) : () => [];
  const pin: PinImage = (image, options) => pinImage(parts, image, options);
  const prestart: PrestartHook = async (request, wanted) => {
    const { template } = request;
    const nameOf = async (image: string) =>
      hasImages && isPinned(image) ? (await bringer.bring(image, wanted)).name : image;
    const mounts = await Array.fromAsync(template.mounts, async (mount) =>
      mount.kind === "image" && mount.source
        ? { ...mount, source: await nameOf(mount.source) }
        : mount,
    );
    return { ...request, template: { ...template, image: await nameOf(template.image), mounts } };
  };
  const ensure = async (image: string, wanted: Abortable) => {
    await (hasImages ? bringer.bring(image, wanted) : registries.pull(image, wanted));
  };
  return { pin, prestart, ensure, warnings, handlers: bindHandlers(imageHandlers, parts) };
}

function partsOf(context: NodeContext, registries: Registries): ImageParts {
  const { paths, runtime, content, raft, resources } = context;
  const signal = abortOnDispose(resources);
  const logger = context.logger.child({ part: "images" });
  const ledger = new Ledger(paths.images, logger);
  let platform: string | undefined;
  return {
    ...context,
    registries,
    ledger,
    logger,
    signal,
    own: new OwnImages({ store: runtime.images, content, ledger, signal }),
    peers: new ImagePeers(context),
    platform: async (wanted) => {
      if (platform !== undefined) return platform;
      const { os, arch } = await runtime.info(wanted);
      platform = `${os}/${arch}`;
      return platform;
    },
    catchUp: (wanted) => raft.barrier(wanted),
  };
}

function startCleanup(parts: ImageParts): void {
  const { clock, logger, signal } = parts;
  startController({
    reconcile: () => cleanImages(parts, { which: "expired", signal }),
    delayMs: cleanDelayMs,
    resyncMs: cleanEveryMs,
    retryMaxMs: cleanEveryMs,
    failureMessage: "image garbage collection failed",
    clock,
    logger,
    signal,
  });
}
