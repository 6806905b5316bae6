// The interface to an engine's local images: lookup, tagging, removal, export and import.

import type { BlobRef } from "../../lib/blob-ref.ts";
import type { Abortable } from "../../lib/index.ts";

/** Describes a local image. */
export type LocalImageInfo = {
  /** The engine's id. It differs between the classic and containerd image stores. */
  readonly id: string;
  /** A hash of the platform, layers and configuration, which is the same in every engine. */
  readonly fingerprint: string;
  /** For example, `linux/amd64`. */
  readonly platform: string;
  /** The digests of the uncompressed layers, base layer first. */
  readonly layers: readonly string[];
  /** The `USER`, or empty. */
  readonly user?: string;
  /** The variables that it sets. */
  readonly environment?: Readonly<Record<string, string>>;
  /** The paths that it declares with `VOLUME`. */
  readonly volumes?: readonly string[];
  readonly size: number;
  readonly createdAtMs: number;
  readonly tags: readonly string[];
  /**
   * `REPOSITORY@DIGEST` references. The containerd store has them even for images that were never
   * pushed.
   */
  readonly digests: readonly string[];
  /** Of its manifest or index. Only the containerd store reports it. */
  readonly mediaType?: string;
};

export type SaveOptions = Abortable & {
  /** For an image whose export lacks layers: the blobs that other images have for them, by index. */
  readonly substitutes?: readonly (BlobRef | undefined)[];
};

/** All images on one host, including those that Skein did not pull. */
export interface ImageStore {
  /** Finds an image by name or id. */
  find(name: string, options: Abortable): Promise<LocalImageInfo | undefined>;
  /** Lists recent images, whose layers a new image may share. */
  listRecent(options: Abortable): Promise<readonly Pick<LocalImageInfo, "id" | "layers">[]>;
  /** Whether `load` accepts an archive that omits the base layers of an existing image. */
  reusesLayers(options: Abortable): Promise<boolean>;
  tag(id: string, name: string, options: Abortable): Promise<void>;
  /** Removes a tag, and the image with its last tag. Returns false if a container uses it. */
  remove(name: string, options: Abortable & { readonly withParents: boolean }): Promise<boolean>;
  /** Exports an image in the format of `docker save`. */
  save(id: string, options: SaveOptions): Promise<AsyncIterable<Uint8Array>>;
  load(archive: AsyncIterable<Uint8Array>, options: Abortable): Promise<void>;
}
