// The `ImageStore` for Docker.

import { Readable } from "node:stream";
import { z } from "zod";
import { type Abortable, raceAbort } from "../../../../../lib/index.ts";
import { isImageName, isPinned, repositoryOf } from "../../../../../model/spec/index.ts";
import { RuntimeError } from "../../../errors.ts";
import type { ImageStore, LocalImageInfo, SaveOptions } from "../../../image-store.ts";
import { parseImageInspection, readPodmanFingerprint } from "../../image-fingerprint.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";
import { readLines } from "../streams/docker-lines.ts";
import { createAlias, inspectImage } from "./incomplete-images.ts";
import { inspectOmittedSettings } from "./podman-images.ts";
import { findProgressError, progressLineSchema } from "./progress-line.ts";

/** For both save and load, the engine writes the whole archive to disk before it responds. */
const archiveTimeoutMs = 30 * 60_000;
/** Each image costs one inspection, which is cached. */
const maxRecent = 200;

const loadLineSchema = progressLineSchema.extend({ stream: z.string().optional() });

/** Receives the engine's description of an image, or undefined if it has none of that name. */
type InspectionListener = (name: string, inspection: unknown) => void;

export class DockerImageStore implements ImageStore {
  readonly #engine: DockerEngine;
  readonly #onInspected: InspectionListener;
  readonly #fingerprints = new Map<string, Promise<string>>();
  #layers = new Map<string, readonly string[]>();

  constructor(engine: DockerEngine, onInspected: InspectionListener) {
    this.#engine = engine;
    this.#onInspected = onInspected;
  }

  async find(name: string, options: Abortable): Promise<LocalImageInfo | undefined> {
    const info = await this.#inspect(name, options);
    // An image that is named by its digest is never compared by fingerprint.
    if (info === undefined || isPinned(name) || !(await this.#engine.isPodman(options)))
      return info;
    if (this.#fingerprints.size >= maxRecent) this.#fingerprints.clear();
    const fingerprint = this.#fingerprints.getOrInsertComputed(info.id, () =>
      this.#fingerprintOnPodman(info),
    );
    return { ...info, fingerprint: await raceAbort(fingerprint, options.signal) };
  }

  /** May export the image, so it continues for the next caller if this one times out. */
  async #fingerprintOnPodman({ id, fingerprint }: LocalImageInfo): Promise<string> {
    const options = { signal: this.#engine.closedSignal };
    try {
      const { mayHaveAny } = await inspectOmittedSettings(this.#engine, id, options);
      return mayHaveAny ? await readPodmanFingerprint(await this.save(id, options)) : fingerprint;
    } catch (error) {
      this.#fingerprints.delete(id);
      throw error;
    }
  }

  async #inspect(name: string, options: Abortable): Promise<LocalImageInfo | undefined> {
    // Validated because it becomes part of a request path.
    if (!isImageName(name)) return undefined;
    try {
      const inspection = await inspectImage(this.#engine, name, options);
      this.#onInspected(name, inspection);
      return parseImageInspection(inspection);
    } catch (error) {
      if (engineStatusOf(error) !== 404) throw error;
      this.#onInspected(name, undefined);
      return undefined;
    }
  }

  async listRecent(options: Abortable): Promise<readonly Pick<LocalImageInfo, "id" | "layers">[]> {
    const list = (abortSignal: AbortSignal) => this.#engine.docker.listImages({ abortSignal });
    const all = await this.#engine.call("Cannot list images", list, options);
    const known = new Map<string, readonly string[]>();
    for (const { Id } of all.sort((a, b) => b.Created - a.Created).slice(0, maxRecent)) {
      // A corrupt image must not block the transfer of others.
      const layers =
        this.#layers.get(Id) ?? (await this.#inspect(Id, options).catch(() => undefined))?.layers;
      if (layers !== undefined) known.set(Id, layers);
    }
    this.#layers = known;
    return [...known].map(([id, layers]) => ({ id, layers }));
  }

  /** Only Docker's classic store reads just the layers that it lacks. */
  async reusesLayers(options: Abortable): Promise<boolean> {
    if ((await this.#engine.identify(options)).name !== "docker") return false;
    const { DriverStatus } = await this.#engine.info(options);
    return !String(DriverStatus).includes("io.containerd.snapshotter");
  }

  async tag(id: string, name: string, options: Abortable): Promise<void> {
    const repo = repositoryOf(name);
    const tag = () =>
      this.#engine.docker.getImage(id).tag({ repo, tag: name.slice(repo.length + 1) });
    await this.#engine.call(`The image cannot be tagged as ${name}`, tag, options);
  }

  async remove(
    name: string,
    options: Abortable & { readonly withParents: boolean },
  ): Promise<boolean> {
    const remove = () =>
      this.#engine.docker.getImage(name).remove({ noprune: !options.withParents });
    try {
      await this.#engine.call(`The image ${name} cannot be removed`, remove, options);
    } catch (error) {
      if (engineStatusOf(error) === 409) return false;
      if (engineStatusOf(error) !== 404) throw error;
    }
    return true;
  }

  async save(id: string, { substitutes, signal }: SaveOptions): Promise<AsyncIterable<Uint8Array>> {
    if (substitutes !== undefined) return this.#saveAlias(id, { substitutes, signal });
    const save = () => this.#engine.docker.getImage(id).get();
    return await this.#engine.stream("Cannot export the image from the engine", save, {
      signal,
      timeoutMs: archiveTimeoutMs,
    });
  }

  async *#saveAlias(
    id: string,
    { substitutes, signal }: Required<SaveOptions>,
  ): AsyncGenerator<Uint8Array> {
    // A media type may no longer fit its blob. That is harmless, since the layer is already unpacked.
    await using alias = await createAlias(
      this.#engine,
      id,
      (layers) => layers.map((layer, index) => ({ ...layer, ...substitutes[index] })),
      { signal },
    );
    yield* await this.save(alias.tag, { signal });
  }

  async load(archive: AsyncIterable<Uint8Array>, { signal }: Abortable): Promise<void> {
    const errorPrefix = "Cannot load the image into the engine";
    const inputFailure = new AbortController();
    const body = Readable.from(archive, { objectMode: false }).on("error", (error) =>
      inputFailure.abort(error),
    );
    try {
      const response = await this.#engine.stream(
        errorPrefix,
        (abortSignal) => this.#engine.docker.loadImage(body, { quiet: true, abortSignal }),
        { signal: AbortSignal.any([signal, inputFailure.signal]), timeoutMs: archiveTimeoutMs },
      );
      for await (const line of readLines(response)) {
        const { stream, ...rest } = loadLineSchema.parse(JSON.parse(line));
        // The containerd store reports a failure to unpack a layer as progress output.
        const failure = stream?.startsWith("Error") ? stream.trim() : findProgressError(rest);
        if (failure !== undefined)
          throw new RuntimeError("engine_failed", `${errorPrefix}: ${failure}`);
      }
    } finally {
      body.destroy();
    }
  }
}
