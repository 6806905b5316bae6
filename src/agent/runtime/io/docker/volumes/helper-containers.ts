// Creates the short-lived helper containers through which the daemon accesses volumes.

import { randomUUID } from "node:crypto";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import type { Container, HostConfig } from "dockerode";
import type { NodeId } from "../../../../../lib/index.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";
import { isImageMissing } from "../docker-failures.ts";
import { emptyArchive } from "./tar-entries.ts";

/**
 * Marks a helper container, with its node's id as the value. Helpers have no task labels, so agents
 * ignore them.
 */
export const helperContainerLabel = "skein.hatch";
/** Also marks the one helper that runs, and outlasts the daemon. See `volume-keeper.ts`. */
export const keeperLabel = "skein.keeper";
const idLabel = "skein.hatch-id";
export const emptyImage = { repo: "skein-empty", tag: "1" };

type HelperContainer = AsyncDisposable & { readonly container: Container };

/**
 * The engine exposes a volume's files only through a container. A helper is never started and uses
 * an empty, locally created image, so it needs neither a registry nor access to the engine's disk.
 */
export class HelperContainers {
  readonly #engine: DockerEngine;
  readonly #nodeId: NodeId;
  /** The ids of the helpers in use, from before their creation until after their removal. */
  readonly #open = new Set<string>();
  #mayHaveOrphans = true;
  #lastImport: Promise<string> | undefined;
  #sweeping: Promise<void> | undefined;

  constructor(engine: DockerEngine, nodeId: NodeId) {
    this.#engine = engine;
    this.#nodeId = nodeId;
  }

  /**
   * Not cancellable: the engine could finish creating the container after an abort, and leak it.
   */
  async open(
    errorPrefix: string,
    mounts: Pick<HostConfig, "Mounts" | "Binds">,
  ): Promise<HelperContainer> {
    if (this.#mayHaveOrphans) await this.sweep();
    const id = randomUUID();
    this.#open.add(id);
    const container = await this.#create(errorPrefix, id, mounts).catch((error: unknown) => {
      this.#open.delete(id);
      this.#mayHaveOrphans ||= engineStatusOf(error) === undefined;
      throw error;
    });
    const close = async () => {
      await this.#remove(container.id);
      this.#open.delete(id);
    };
    return { container, [Symbol.asyncDispose]: close };
  }

  async #create(errorPrefix: string, id: string, mounts: Pick<HostConfig, "Mounts" | "Binds">) {
    const _body = {
      Image: `${emptyImage.repo}:${emptyImage.tag}`,
      Cmd: ["/never"],
      Labels: { [helperContainerLabel]: this.#nodeId, [idLabel]: id },
      HostConfig: { NetworkMode: "none", ...mounts },
    };
    const create = () =>
      this.#call(errorPrefix, (abortSignal) => {
        const options = { _query: {}, _body, abortSignal };
        return this.#engine.docker.createContainer(options);
      });
    const earlierImport = this.#lastImport;
    await earlierImport?.catch(() => undefined);
    return await create().catch(async (error: unknown) => {
      if (!isImageMissing(error)) throw error;
      // A second import would take the tag, and leave the first image dangling.
      if (this.#lastImport === earlierImport)
        this.#lastImport = this.#call(errorPrefix, async () =>
          text(await this.#engine.docker.importImage(Readable.from([emptyArchive()]), emptyImage)),
        );
      await this.#lastImport;
      return await create();
    });
  }

  /**
   * Removes helpers left by a daemon crash or an engine restart, which block the removal of
   * volumes.
   */
  async sweep(): Promise<void> {
    this.#sweeping ??= this.#removeOrphans().finally(() => {
      this.#sweeping = undefined;
    });
    await this.#sweeping;
  }

  async #removeOrphans(): Promise<void> {
    const filters = { label: [`${helperContainerLabel}=${this.#nodeId}`] };
    const helpers = await this.#engine.listContainers(
      "Cannot list containers",
      { all: true, filters },
      { signal: this.#engine.closedSignal },
    );
    this.#mayHaveOrphans = false;
    for (const { Id, Labels } of helpers) {
      const isInUse = keeperLabel in Labels || this.#open.has(Labels[idLabel] ?? "");
      if (!isInUse) await this.#remove(Id);
    }
  }

  /** After a failure, the next sweep tries again. */
  async #remove(id: string): Promise<void> {
    await this.#engine.forceRemoveContainer(id).catch(() => {
      this.#mayHaveOrphans = true;
    });
  }

  #call<T>(errorPrefix: string, work: (abortSignal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#engine.call(errorPrefix, work, { signal: this.#engine.closedSignal });
  }
}
