// Finds, tags, exports and loads the images of this node's container engine.

import type {
  ImageStore,
  LocalImageInfo,
  SaveOptions,
} from "../../../agent/runtime/image-store.ts";
import { parseImageIdentity } from "../../../agent/runtime/io/image-fingerprint.ts";
import type { BlobRef } from "../../../lib/blob-ref.ts";
import { type Abortable, CodedError, codeOf } from "../../../lib/index.ts";
import {
  type ImageLayer,
  type ImageManifest,
  listImageBlobs,
} from "../../../model/spec/image-manifest.ts";
import type { PlatformImages } from "../../../model/spec/images/platform-images.ts";
import {
  isPinned,
  parseImageFingerprint,
  pinByContent,
  toEngineTag,
  withoutPin,
} from "../../../model/spec/index.ts";
import type { ContentService } from "../../../transport/blobs/index.ts";
import { type ImageRecord, planLayers } from "../index.ts";
import { readImageArchive, readJsonBlob, writeImageArchive } from "./archive.ts";
import type { ImageLedger } from "./image-ledger.ts";
import { SingleFlight } from "./single-flight.ts";

const maxCachedManifests = 100;

/** A local image, and one of its names in the engine. */
export type LocalImage = LocalImageInfo & {
  readonly name: string;
  /** The images that were pushed with it as one build, itself included. */
  readonly variants?: PlatformImages | undefined;
};

/** An image manifest adapted to this node's layers, and the blobs that are still missing. */
type LoadPlan = {
  readonly manifest: ImageManifest;
  readonly reused: number;
  readonly missing: readonly BlobRef[];
};

type Options = Abortable & {
  /** Undefined if the runtime has no images. */
  readonly store: ImageStore | undefined;
  readonly content: ContentService;
  readonly ledger: ImageLedger;
};

/**
 * Addresses local images by the references that services use, and converts them to and from blobs.
 */
export class LocalImages {
  readonly #options: Options;
  readonly #manifests = new Map<string, ImageManifest>();
  readonly #packing: SingleFlight<ImageManifest>;

  constructor(options: Options) {
    this.#options = options;
    this.#packing = new SingleFlight(options.signal);
  }

  get store(): ImageStore {
    if (this.#options.store !== undefined) return this.#options.store;
    throw new CodedError(
      "conflict",
      "This node uses the process runtime and cannot store images. Use --host to select a node with a container engine.",
    );
  }

  async find(image: string, options: Abortable): Promise<LocalImage | undefined> {
    const fingerprint = parseImageFingerprint(image);
    const tag = isPinned(image) ? [toEngineTag(image)] : [];
    for (const name of fingerprint === undefined ? [image, ...tag] : [...tag, withoutPin(image)]) {
      const info = await this.#options.store?.find(name, options);
      // A digest that begins like an upload's fingerprint has its tag, but is another image.
      const isByDigestTag = fingerprint === undefined && name !== image;
      if (info && isByDigestTag && name === toEngineTag(pinByContent(image, info.fingerprint)))
        continue;
      if (info && (fingerprint ?? info.fingerprint) === info.fingerprint)
        return { ...info, name, variants: this.#options.ledger.get(name)?.variants };
    }
    return undefined;
  }

  /** Like {@link find}, but also tags the image with a name that the next build does not move. */
  async keep(
    image: string,
    options: Abortable & { readonly isBuilt?: boolean },
  ): Promise<LocalImage | undefined> {
    const found = await this.find(image, options);
    if (found === undefined) return undefined;
    const name = parseImageFingerprint(image) === undefined ? found.name : toEngineTag(image);
    if (name === found.name) {
      this.#markUsed(name);
    } else {
      await this.store.tag(found.id, name, options);
      this.record(image, { ...found, name }, options.isBuilt ? "built" : "found");
    }
    return { ...found, name };
  }

  /** Like {@link keep}, for a copy of the build that the caller has just found by its plain tag. */
  async keepCopy(
    image: string,
    copy: LocalImage,
    options: Abortable,
  ): Promise<LocalImage | undefined> {
    const name = toEngineTag(image);
    if (!copy.tags.includes(name)) return await this.keep(image, options);
    this.#markUsed(name);
    return { ...copy, name, variants: this.#options.ledger.get(name)?.variants };
  }

  #markUsed(name: string): void {
    const { ledger } = this.#options;
    const record = ledger.get(name);
    if (record?.unusedSinceMs !== undefined) ledger.put({ ...record, unusedSinceMs: undefined });
  }

  /** Tags a local image with its unpinned name, as `docker load` would. */
  async name(image: string, options: Abortable & Pick<LocalImage, "variants">): Promise<void> {
    const found = await this.#require(image, options);
    const record = this.#options.ledger.get(found.name);
    if (record !== undefined) this.#options.ledger.put({ ...record, variants: options.variants });
    const name = toEngineTag(withoutPin(image));
    if ((await this.store.find(name, options))?.fingerprint === found.fingerprint) return;
    await this.store.tag(found.id, name, options);
    this.record(image, { ...found, name }, this.#options.ledger.get(found.name)?.origin ?? "found");
  }

  record(image: string, { name, id, size }: LocalImage, origin: ImageRecord["origin"]): void {
    this.#options.ledger.put({ name, id, image, origin, size });
  }

  /** Exports an image to the blob store, from which other nodes can fetch it. */
  async pack(image: string, options: Abortable): Promise<ImageManifest> {
    const { content } = this.#options;
    const { id, layers } = await this.#require(image, options);
    const known = this.#manifests.get(id);
    if (known && listImageBlobs(known).every(({ digest }) => content.has(digest))) return known;
    const save = async (shared: Abortable) => {
      const manifest = await this.#export(id, shared).catch(async (error: unknown) => {
        if (codeOf(error) !== "invalid") throw error;
        // The containerd store may have some of the layers only as part of other images.
        const substitutes = await this.#findSharedLayers({ id, layers }, shared);
        if (!substitutes.some(Boolean)) throw error;
        return await this.#export(id, { ...shared, substitutes });
      });
      if (this.#manifests.size >= maxCachedManifests) this.#manifests.clear();
      this.#manifests.set(id, manifest);
      return manifest;
    };
    return await this.#packing.join(id, save, options);
  }

  async #export(id: string, options: SaveOptions): Promise<ImageManifest> {
    return await readImageArchive(
      await this.store.save(id, options),
      this.#options.content,
      options,
    );
  }

  /** Returns the blob that another image has for each layer, if any does. */
  async #findSharedLayers(
    { id, layers }: Pick<LocalImageInfo, "id" | "layers">,
    options: Abortable,
  ) {
    const found = new Map<string, BlobRef>();
    const isNeeded = (diffId: string) => layers.includes(diffId) && !found.has(diffId);
    for (const donor of await this.store.listRecent(options)) {
      if (donor.id === id || !donor.layers.some(isNeeded)) continue;
      const exported = await this.#export(donor.id, options).catch(() => undefined);
      for (const { diffId, ...blob } of exported?.layers ?? []) found.set(diffId, blob);
    }
    return layers.map((diffId) => found.get(diffId));
  }

  /** Substitutes local layers for those in another node's image manifest. */
  async planLoad(
    { config, layers: offered }: ImageManifest,
    options: Abortable,
  ): Promise<LoadPlan> {
    const { content } = this.#options;
    const { reused, donors } = planLayers(offered, {
      images: await this.store.listRecent(options),
      reusesLayers: await this.store.reusesLayers(options),
      hasBlob: (digest) => content.has(digest),
    });
    const localLayers = new Map<string, ImageLayer>();
    for (const id of donors) {
      // Layers that a donor fails to provide are fetched instead.
      const donor = await this.pack(id, options).catch(() => undefined);
      for (const layer of donor?.layers ?? []) localLayers.set(layer.diffId, layer);
    }
    const layers = offered.map((layer) => localLayers.get(layer.diffId) ?? layer);
    const needed = listImageBlobs({ config, layers: layers.slice(reused) });
    return {
      manifest: { config, layers },
      reused,
      missing: needed.filter(({ digest }) => !content.has(digest)),
    };
  }

  /**
   * Loads an image whose blobs are all present. The engine verifies the layers against the config.
   */
  async load(
    image: string,
    { manifest, reused }: LoadPlan,
    options: Abortable,
  ): Promise<LocalImage> {
    const { content } = this.#options;
    const { fingerprint } = parseImageIdentity(await readJsonBlob(manifest.config, content));
    if ((parseImageFingerprint(image) ?? fingerprint) !== fingerprint) {
      throw new CodedError(
        "invalid",
        `The image received as ${image} has a different fingerprint: ${fingerprint}. Build or push it again.`,
      );
    }
    const tag = toEngineTag(image);
    await this.store.load(writeImageArchive(manifest, content, { tag, reused }), options);
    const loaded = await this.#require(image, options);
    this.record(image, loaded, "received");
    return loaded;
  }

  async #require(image: string, options: Abortable): Promise<LocalImage> {
    const found = await this.find(image, options);
    if (found !== undefined) return found;
    throw new CodedError(
      "not_found",
      `Image ${image} not found in the container engine. Build or pull it again.`,
    );
  }
}
