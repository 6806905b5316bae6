import { bindHandlers } from "../../../api/server/handler.ts";
import {
  type Abortable,
  abortOnDispose,
  type NodeId,
  startController,
} from "../../../lib/index.ts";
import { withImageOf } from "../../../model/spec/images/platform-images.ts";
import { isPinned } from "../../../model/spec/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { findContainersWith } from "../image-uses.ts";
import type { PinImage, PinOptions } from "../pin-images.ts";
import type { FindPlatformImages } from "../resolve-platforms.ts";
import type { ImageDeps, Registries } from "./image-deps.ts";
import { ImageFetcher } from "./image-fetcher.ts";
import { pruneLocalImages } from "./image-gc.ts";
import { imageHandlers } from "./image-handlers.ts";
import { ImageLedger } from "./image-ledger.ts";
import { ImagePeers } from "./image-peers.ts";
import { startImageReplication } from "./image-replication.ts";
import { LocalImages } from "./local-images.ts";
import { createImageUserReader } from "./read-image-user.ts";
import { pinImage } from "./resolve-pin.ts";
import { serveImages } from "./serve-images.ts";

const gcIntervalMs = 3_600_000;
const gcDelayMs = 10_000;

/** Starts image pinning, fetching, replication and garbage collection on this node. */
export function startImages(context: NodeContext, registries: Registries) {
  const deps = createDeps(context, registries);
  const fetcher = new ImageFetcher(deps);
  serveImages(deps, fetcher);
  const hasImages = context.runtime.images !== undefined;
  if (hasImages) startCleanup(deps);
  const warnings = hasImages ? startImageReplication(deps, fetcher) : () => [];
  const pin: PinImage = (image, options) => pinImage(deps, image, options);
  let finder: FindPlatformImages | undefined;
  const findPlatformImages: FindPlatformImages = async (image, options) => {
    const { createPlatformFinder } = await import("./find-platforms.ts");
    finder ??= createPlatformFinder(deps);
    return await finder(image, options);
  };
  const prestart: PrestartHook = async (request, options) => {
    const { template } = request;
    const ensureLocalName = async (image: string) =>
      hasImages && isPinned(image) ? (await fetcher.ensure(image, options)).name : image;
    const mounts = await Array.fromAsync(template.mounts, async (mount) =>
      mount.kind === "image" && mount.source
        ? { ...mount, source: await ensureLocalName(mount.source) }
        : mount,
    );
    const variant = await fetcher.selectVariant(template.image, [template], options);
    const image = await ensureLocalName(variant);
    return { ...request, template: { ...withImageOf(template, { image }), mounts } };
  };
  const ensure = async (image: string, options: Abortable) => {
    if (!hasImages) return await registries.pull(image, options);
    const containers = findContainersWith(deps.state.get(), image);
    // The agent asks for every variant of a container, so those for other platforms need nothing.
    // Their substitute may be that of another revision or service, and may no longer exist.
    const isForThisNode = (await fetcher.selectVariant(image, containers, options)) === image;
    if (isForThisNode) await fetcher.ensure(image, options);
  };
  const fetch = async (image: string, options: Omit<PinOptions, "isDryRun">) => {
    const pinned = isPinned(image) ? image : await pin(image, { ...options, isDryRun: false });
    await ensure(pinned ?? image, options);
    return await deps.localImages.find(pinned ?? image, options);
  };
  const exportImage = async (image: string, options: Abortable) =>
    await (await import("./export-image.ts")).exportImage(deps, image, options);
  return {
    exportImage,
    evacuate: async (node: NodeId, options: Abortable) =>
      await (await import("./evacuate-images.ts")).evacuateImages(deps, node, options),
    pin,
    findPlatformImages,
    readUser: createImageUserReader(deps),
    prestart,
    ensure,
    fetch,
    find: (image: string, options: Abortable) => deps.localImages.find(image, options),
    warnings,
    handlers: bindHandlers(imageHandlers, deps),
  };
}

function createDeps(context: NodeContext, registries: Registries): ImageDeps {
  const { paths, runtime, content, raft, resources } = context;
  const signal = abortOnDispose(resources);
  const logger = context.logger.child({ part: "images" });
  const ledger = new ImageLedger(paths.images, logger);
  let platform: string | undefined;
  return {
    ...context,
    registries,
    ledger,
    logger,
    signal,
    localImages: new LocalImages({ store: runtime.images, content, ledger, signal }),
    peers: new ImagePeers(context),
    platform: async (options) => {
      if (platform !== undefined) return platform;
      const { os, arch } = await runtime.info(options);
      platform = `${os}/${arch}`;
      return platform;
    },
    catchUp: (options) => raft.barrier(options),
  };
}

function startCleanup(deps: ImageDeps): void {
  const { clock, logger, signal } = deps;
  startController({
    reconcile: () => pruneLocalImages(deps, { which: "expired", signal }),
    delayMs: gcDelayMs,
    resyncMs: gcIntervalMs,
    retryMaxMs: gcIntervalMs,
    failureMessage: "image garbage collection failed",
    clock,
    logger,
    signal,
  });
}
