// Finds, tags, exports and loads the images of this node's container engine.

import type { ImageStore, LocalImageInfo } from "../../../agent/runtime/image-store.ts";
import { parseImageIdentity } from "../../../agent/runtime/io/inspection.ts";
import { type Abortable, CodedError } from "../../../lib/index.ts";
import type { Piece } from "../../../lib/piece.ts";
import { engineTagOf, fingerprintIn, isPinned, withoutPin } from "../../../model/spec/index.ts";
import { type Layer, type Parcel, piecesOf } from "../../../model/spec/parcel.ts";
import type { Content } from "../../../transport/blobs/index.ts";
import { type ImageRecord, planLayers } from "../index.ts";
import { readArchive, readJson, writeArchive } from "./archive.ts";
import type { Ledger } from "./ledger.ts";
import { SharedWork } from "./shared-work.ts";

const maxParcels = 100;

/** A local image, and one of its names in the engine. */
export type OwnImage = LocalImageInfo & { readonly name: string };

/** An image manifest adapted to this node's layers, and the blobs that are still missing. */
type Fitted = {
  readonly parcel: Parcel;
  readonly reused: number;
  readonly missing: readonly Piece[];
};

type Options = Abortable & {
  /** Undefined if the runtime has no images. */
  readonly store: ImageStore | undefined;
  readonly content: Content;
  readonly ledger: Ledger;
};

/**
 * Addresses local images by the references that services use, and converts them to and from blobs.
 */
export class OwnImages {
  readonly #options: Options;
  readonly #parcels = new Map<string, Parcel>();
  readonly #packing: SharedWork<Parcel>;

  constructor(options: Options) {
    this.#options = options;
    this.#packing = new SharedWork(options.signal);
  }

  get store(): ImageStore {
    if (this.#options.store !== undefined) return this.#options.store;
    throw new CodedError(
      "conflict",
      "This node uses the process runtime and cannot store images. Use --host to select a node with a container engine.",
    );
  }

  async find(image: string, wanted: Abortable): Promise<OwnImage | undefined> {
    const fingerprint = fingerprintIn(image);
    const tag = isPinned(image) ? [engineTagOf(image)] : [];
    for (const name of fingerprint === undefined ? [image, ...tag] : [...tag, withoutPin(image)]) {
      const facts = await this.#options.store?.find(name, wanted);
      if (facts && (fingerprint ?? facts.fingerprint) === facts.fingerprint)
        return { ...facts, name };
    }
    return undefined;
  }

  /** Like {@link find}, but also tags the image with a name that the next build does not move. */
  async keep(
    image: string,
    options: Abortable & { readonly isBuilt?: boolean },
  ): Promise<OwnImage | undefined> {
    const { ledger } = this.#options;
    const found = await this.find(image, options);
    if (found === undefined) return undefined;
    const name = fingerprintIn(image) === undefined ? found.name : engineTagOf(image);
    const record = ledger.get(name);
    if (name !== found.name) {
      await this.store.tag(found.id, name, options);
      this.record(image, { ...found, name }, options.isBuilt ? "built" : "found");
    } else if (record?.unusedSinceMs !== undefined) {
      ledger.put({ ...record, unusedSinceMs: undefined });
    }
    return { ...found, name };
  }

  /** Tags a local image with its unpinned name, as `docker load` would. */
  async name(image: string, wanted: Abortable): Promise<void> {
    const found = await this.#require(image, wanted);
    const name = engineTagOf(withoutPin(image));
    if ((await this.store.find(name, wanted))?.fingerprint === found.fingerprint) return;
    await this.store.tag(found.id, name, wanted);
    this.record(image, { ...found, name }, this.#options.ledger.get(found.name)?.origin ?? "found");
  }

  record(image: string, { name, id, size }: OwnImage, origin: ImageRecord["origin"]): void {
    this.#options.ledger.put({ name, id, image, origin, size });
  }

  /** Exports an image to the blob store, from which other nodes can fetch it. */
  async pack(image: string, wanted: Abortable): Promise<Parcel> {
    const { content } = this.#options;
    const { id } = await this.#require(image, wanted);
    const known = this.#parcels.get(id);
    if (known && piecesOf(known).every(({ digest }) => content.has(digest))) return known;
    const save = async (shared: Abortable) => {
      const parcel = await readArchive(await this.store.save(id, shared), content, shared);
      if (this.#parcels.size >= maxParcels) this.#parcels.clear();
      this.#parcels.set(id, parcel);
      return parcel;
    };
    return await this.#packing.join(id, save, wanted);
  }

  /** Substitutes local layers for those in another node's image manifest. */
  async fit({ config, layers: offered }: Parcel, wanted: Abortable): Promise<Fitted> {
    const { content } = this.#options;
    const { reused, donors } = planLayers(offered, {
      images: await this.store.listRecent(wanted),
      reusesLayers: await this.store.reusesLayers(wanted),
      hasPiece: (digest) => content.has(digest),
    });
    const own = new Map<string, Layer>();
    for (const id of donors) {
      // Layers that a donor fails to provide are fetched instead.
      const donor = await this.pack(id, wanted).catch(() => undefined);
      for (const layer of donor?.layers ?? []) own.set(layer.diffId, layer);
    }
    const layers = offered.map((layer) => own.get(layer.diffId) ?? layer);
    const needed = piecesOf({ config, layers: layers.slice(reused) });
    return {
      parcel: { config, layers },
      reused,
      missing: needed.filter(({ digest }) => !content.has(digest)),
    };
  }

  /**
   * Loads an image whose blobs are all present. The engine verifies the layers against the config.
   */
  async load(image: string, { parcel, reused }: Fitted, wanted: Abortable): Promise<OwnImage> {
    const { content } = this.#options;
    const { fingerprint } = parseImageIdentity(await readJson(parcel.config, content));
    if ((fingerprintIn(image) ?? fingerprint) !== fingerprint) {
      throw new CodedError(
        "invalid",
        `The image received as ${image} has a different fingerprint: ${fingerprint}.`,
      );
    }
    const tag = engineTagOf(image);
    await this.store.load(writeArchive(parcel, content, { tag, reused }), wanted);
    const loaded = await this.#require(image, wanted);
    this.record(image, loaded, "received");
    return loaded;
  }

  async #require(image: string, wanted: Abortable): Promise<OwnImage> {
    const found = await this.find(image, wanted);
    if (found !== undefined) return found;
    throw new CodedError("not_found", `Image ${image} not found in the container engine.`);
  }
}
