import { Readable } from "node:stream";
import { z } from "zod";
import type { Abortable } from "../../../../../lib/index.ts";
import { isImageName, repositoryOf } from "../../../../../model/spec/index.ts";
import { RuntimeError } from "../../../errors.ts";
import type { ImageFacts, ImageStore } from "../../../image-store.ts";
import { factsOf } from "../../inspection.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";
import { readLines } from "../streams/docker-lines.ts";

/** An engine has the whole archive on its disk before it answers, in either direction. */
const archiveTimeoutMs = 30 * 60_000;
/** Each costs a question, once. */
const maxRecent = 200;

const loadLineSchema = z.object({ error: z.string().optional(), stream: z.string().optional() });

export class DockerImageStore implements ImageStore {
  readonly #engine: DockerEngine;
  readonly #onGone: (name: string) => void;
  #layers = new Map<string, readonly string[]>();

  /** `onGone` hears of names that the engine is found not to have. */
  constructor(engine: DockerEngine, onGone: (name: string) => void) {
    this.#engine = engine;
    this.#onGone = onGone;
  }

  async find(name: string, wanted: Abortable): Promise<ImageFacts | undefined> {
    // It becomes part of the path of a request, which it must not be able to leave.
    if (!isImageName(name)) return undefined;
    const inspect = () => this.#engine.docker.getImage(name).inspect();
    try {
      return factsOf(
        await this.#engine.call(`The image ${name} cannot be looked up`, inspect, wanted),
      );
    } catch (error) {
      if (engineStatusOf(error) !== 404) throw error;
      this.#onGone(name);
      return undefined;
    }
  }

  async recent(wanted: Abortable): Promise<readonly Pick<ImageFacts, "id" | "layers">[]> {
    const list = (abortSignal: AbortSignal) => this.#engine.docker.listImages({ abortSignal });
    const all = await this.#engine.call("The images cannot be listed", list, wanted);
    const known = new Map<string, readonly string[]>();
    for (const { Id } of all.sort((a, b) => b.Created - a.Created).slice(0, maxRecent)) {
      // One that is damaged must not keep others from coming.
      const layers =
        this.#layers.get(Id) ?? (await this.find(Id, wanted).catch(() => undefined))?.layers;
      if (layers !== undefined) known.set(Id, layers);
    }
    this.#layers = known;
    return [...known].map(([id, layers]) => ({ id, layers }));
  }

  /** Docker's own store opens only the files of layers that it lacks; containerd's wants all. */
  async reusesLayers(wanted: Abortable): Promise<boolean> {
    const what = "The engine cannot be asked about itself";
    const { DriverStatus } = await this.#engine.call(
      what,
      () => this.#engine.docker.info(),
      wanted,
    );
    return !String(DriverStatus).includes("io.containerd.snapshotter");
  }

  async tag(id: string, name: string, wanted: Abortable): Promise<void> {
    const repo = repositoryOf(name);
    const tag = () =>
      this.#engine.docker.getImage(id).tag({ repo, tag: name.slice(repo.length + 1) });
    await this.#engine.call(`The image cannot be named ${name}`, tag, wanted);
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
    return await this.#engine.stream("The engine does not hand out the image", save, {
      signal,
      timeoutMs: archiveTimeoutMs,
    });
  }

  async load(archive: AsyncIterable<Uint8Array>, { signal }: Abortable): Promise<void> {
    const what = "The engine does not take the image";
    const broken = new AbortController();
    const body = Readable.from(archive, { objectMode: false }).on("error", (error) =>
      broken.abort(error),
    );
    try {
      const answer = await this.#engine.stream(
        what,
        (abortSignal) => this.#engine.docker.loadImage(body, { quiet: true, abortSignal }),
        { signal: AbortSignal.any([signal, broken.signal]), timeoutMs: archiveTimeoutMs },
      );
      for await (const line of readLines(answer)) {
        const { error, stream } = loadLineSchema.parse(JSON.parse(line));
        // Containerd's store tells of a layer that it cannot unpack as if that were progress.
        const failure = stream?.startsWith("Error") ? stream.trim() : error;
        if (failure !== undefined) throw new RuntimeError("engine_failed", `${what}: ${failure}`);
      }
    } finally {
      body.destroy();
    }
  }
}
