import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import type { Container, HostConfig } from "dockerode";
import type { NodeId } from "../../../../../lib/index.ts";
import type { DockerEngine } from "../docker-engine.ts";
import { isImageMissing } from "../docker-failures.ts";
import { emptyArchive } from "./tar-entries.ts";

/** Its value is the node. Without the labels of a task, so that no agent takes it for one. */
export const hatchLabel = "skein.hatch";
export const emptyImage = { repo: "skein-empty", tag: "1" };

type Hatch = AsyncDisposable & { readonly container: Container };

/**
 * An engine gives access to the files of a volume only by way of a container. A hatch is one that
 * never starts, of an image without files that is made on the spot: so no registry is needed, nor
 * that the daemon sees the engine's disk.
 */
export class DockerHatches {
  readonly #engine: DockerEngine;
  readonly #nodeId: NodeId;
  #swept: Promise<void> | undefined;

  constructor(engine: DockerEngine, nodeId: NodeId) {
    this.#engine = engine;
    this.#nodeId = nodeId;
  }

  /** Takes no signal: an engine that goes on creating after an abort would leave one behind. */
  async open(what: string, mounts: Pick<HostConfig, "Mounts" | "Binds">): Promise<Hatch> {
    await this.sweep();
    const _body = {
      Image: `${emptyImage.repo}:${emptyImage.tag}`,
      Cmd: ["/never"],
      Labels: { [hatchLabel]: this.#nodeId },
      HostConfig: { NetworkMode: "none", ...mounts },
    };
    const create = () =>
      this.#call(what, (abortSignal) => {
        const options = { _query: {}, _body, abortSignal };
        return this.#engine.docker.createContainer(options);
      });
    const container = await create().catch(async (error: unknown) => {
      if (!isImageMissing(error)) throw error;
      await this.#call(what, async () =>
        text(await this.#engine.docker.importImage(Readable.from([emptyArchive()]), emptyImage)),
      );
      return await create();
    });
    // One that cannot be removed now is swept by the next daemon.
    const close = () => this.#remove(container.id).catch(() => undefined);
    return { container, [Symbol.asyncDispose]: close };
  }

  /** Removes, once, those that a killed daemon has left: they keep volumes from being removed. */
  async sweep(): Promise<void> {
    this.#swept ??= this.#removeAll().catch((error: unknown) => {
      this.#swept = undefined;
      throw error;
    });
    await this.#swept;
  }

  async #removeAll(): Promise<void> {
    const filters = { label: [`${hatchLabel}=${this.#nodeId}`] };
    const left = await this.#call("The containers cannot be listed", (abortSignal) =>
      this.#engine.docker.listContainers({ all: true, filters, abortSignal }),
    );
    for (const { Id } of left) await this.#remove(Id);
  }

  async #remove(id: string): Promise<void> {
    await this.#call(`The container ${id} cannot be removed`, () =>
      this.#engine.docker.getContainer(id).remove({ force: true }),
    );
  }

  #call<T>(what: string, work: (abortSignal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#engine.call(what, work, { signal: this.#engine.closedSignal });
  }
}
