// The `ImageStore` for Docker.

import { Readable } from "node:stream";
import { z } from "zod";
import type { Abortable } from "../../../../../lib/index.ts";
import { isImageName, repositoryOf } from "../../../../../model/spec/index.ts";
import { RuntimeError } from "../../../errors.ts";
import type { ImageStore, LocalImageInfo } from "../../../image-store.ts";
import { parseImageInspection } from "../../image-fingerprint.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";
import { readLines } from "../streams/docker-lines.ts";

/** For both save and load, the engine writes the whole archive to disk before it responds. */
const archiveTimeoutMs = 30 * 60_000;
/** Each image costs one inspection, which is cached. */
const maxRecent = 200;

const loadLineSchema = z.object({ error: z.string().optional(), stream: z.string().optional() });

export class DockerImageStore implements ImageStore {
  readonly #engine: DockerEngine;
  readonly #onMissing: (name: string) => void;
  #layers = new Map<string, readonly string[]>();

  /** `onMissing` is called with each name that the engine turns out not to have. */
  constructor(engine: DockerEngine, onMissing: (name: string) => void) {
    this.#engine = engine;
    this.#onMissing = onMissing;
  }

  async find(name: string, options: Abortable): Promise<LocalImageInfo | undefined> {
    // Validated because it becomes part of a request path.
    if (!isImageName(name)) return undefined;
    const inspect = () => this.#engine.docker.getImage(name).inspect();
    try {
      return parseImageInspection(
        await this.#engine.call(`The image ${name} cannot be inspected`, inspect, options),
      );
    } catch (error) {
      if (engineStatusOf(error) !== 404) throw error;
      this.#onMissing(name);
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
        this.#layers.get(Id) ?? (await this.find(Id, options).catch(() => undefined))?.layers;
      if (layers !== undefined) known.set(Id, layers);
    }
    this.#layers = known;
    return [...known].map(([id, layers]) => ({ id, layers }));
  }

  /**
   * The classic store reads only the layers that it lacks. The containerd store requires all of
   * them.
   */
  async reusesLayers(options: Abortable): Promise<boolean> {
    const errorPrefix = "Cannot get the engine's info";
    const { DriverStatus } = await this.#engine.call(
      errorPrefix,
      () => this.#engine.docker.info(),
      options,
    );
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

  async save(id: string, { signal }: Abortable): Promise<AsyncIterable<Uint8Array>> {
    const save = () => this.#engine.docker.getImage(id).get();
    return await this.#engine.stream("Cannot export the image from the engine", save, {
      signal,
      timeoutMs: archiveTimeoutMs,
    });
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
        const { error, stream } = loadLineSchema.parse(JSON.parse(line));
        // The containerd store reports a failure to unpack a layer as progress output.
        const failure = stream?.startsWith("Error") ? stream.trim() : error;
        if (failure !== undefined)
          throw new RuntimeError("engine_failed", `${errorPrefix}: ${failure}`);
      }
    } finally {
      body.destroy();
    }
  }
}
