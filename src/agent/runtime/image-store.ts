import type { Abortable } from "../../lib/index.ts";

/** An image that an engine has. */
export type ImageFacts = {
  /** The engine's own: the same image has another one in the other kind of store. */
  readonly id: string;
  /** Of its platform, layers and settings: the same in every engine. */
  readonly fingerprint: string;
  /** `linux/amd64` */
  readonly platform: string;
  /** Digests of their unpacked archives, the lowest first. */
  readonly layers: readonly string[];
  readonly size: number;
  readonly createdAtMs: number;
  readonly tags: readonly string[];
  /** `REPOSITORY@DIGEST`. Containerd's store has them also for what no registry ever saw. */
  readonly digests: readonly string[];
};

/** The images of one machine, whoever put them there. */
export interface ImageStore {
  /** By a name or an id. */
  find(name: string, options: Abortable): Promise<ImageFacts | undefined>;
  /** Those whose layers another one may share. */
  recent(options: Abortable): Promise<readonly Pick<ImageFacts, "id" | "layers">[]>;
  /** Whether `load` does without the lowest layers where an image here begins with the same. */
  reusesLayers(options: Abortable): Promise<boolean>;
  tag(id: string, name: string, options: Abortable): Promise<void>;
  /** Takes a name away, and with its last one the image. False where a container needs it. */
  remove(name: string, options: Abortable & { readonly withParents: boolean }): Promise<boolean>;
  /** As `docker save` writes it. */
  save(id: string, options: Abortable): Promise<AsyncIterable<Uint8Array>>;
  load(archive: AsyncIterable<Uint8Array>, options: Abortable): Promise<void>;
}
