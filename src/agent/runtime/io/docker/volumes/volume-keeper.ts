// Keeps the engine's prune commands from deleting volumes while no task's container mounts them.

import type { ContainerInfo } from "dockerode";
import type { Abortable } from "../../../../../lib/index.ts";
import { Semaphore } from "../../../../../lib/semaphore.ts";
import { storageKind } from "../../../../../model/spec/index.ts";
import { containerLabels } from "../../../container-labels.ts";
import { pauseImage } from "../../../sandbox.ts";
import type { Volume } from "../../../volume-store.ts";
import type { DockerEngine } from "../docker-engine.ts";
import { isImageMissing } from "../docker-failures.ts";
import { buildMountSettings } from "./docker-mounts.ts";
import { helperContainerLabel, keeperLabel } from "./helper-containers.ts";

type Labels = Readonly<Record<string, string>>;

/**
 * Docker prunes every volume that no container refers to, and `system prune` first removes the
 * stopped containers. So one idle container, the keeper, runs with those volumes mounted read-only.
 * Mounts cannot change, so a new keeper starts before the old one is removed.
 */
export class VolumeKeeper {
  readonly #engine: DockerEngine;
  readonly #listVolumes: (options: Abortable) => Promise<readonly Volume[]>;
  readonly #nodeId: string;
  readonly #labels: Labels;
  readonly #lock = new Semaphore(1);
  /** The volumes that are being removed, which no new keeper may mount. */
  readonly #released = new Set<{ readonly name: string }>();

  constructor(
    engine: DockerEngine,
    { nodeId, clusterId }: { readonly nodeId: string; readonly clusterId: string },
    listVolumes: (options: Abortable) => Promise<readonly Volume[]>,
  ) {
    this.#engine = engine;
    this.#listVolumes = listVolumes;
    this.#nodeId = nodeId;
    // As a helper, it counts as no volume's user.
    this.#labels = {
      [keeperLabel]: nodeId,
      [helperContainerLabel]: nodeId,
      [containerLabels.clusterId]: clusterId,
    };
  }

  async keep(names: readonly string[], options: Abortable): Promise<void> {
    using _lock = await this.#lock.acquire(options);
    const wanted = await this.#selectPrunable(names, options);
    const keepers = await this.#list({ label: [`${keeperLabel}=${this.#nodeId}`] }, options);
    const current = keepers.find((keeper) => {
      const differences = new Set(volumesOf(keeper)).symmetricDifference(new Set(wanted));
      return keeper.State === "running" && differences.size === 0;
    });
    if (current === undefined && wanted.length > 0) await this.#start(wanted, this.#labels);
    for (const keeper of keepers)
      if (keeper !== current) await this.#engine.forceRemoveContainer(keeper.Id);
  }

  /**
   * Lets go of a volume until the result is disposed. This includes the keepers of other nodes on
   * this engine, such as the node that the host was before it rejoined.
   */
  async release(name: string, options: Abortable): Promise<Disposable> {
    using release = new DisposableStack();
    const entry = { name };
    this.#released.add(entry);
    release.defer(() => this.#released.delete(entry));
    using _lock = await this.#lock.acquire(options);
    for (const keeper of await this.#list({ label: [keeperLabel] }, options)) {
      if (!volumesOf(keeper).includes(name)) continue;
      const others = await this.#selectPrunable(volumesOf(keeper), options);
      // On a full disk no container starts, but removing a volume must work. The node's next
      // call of `keep` starts the keeper, or reports why it cannot.
      if (others.length > 0) await this.#start(others, keeper.Labels).catch(() => undefined);
      await this.#engine.forceRemoveContainer(keeper.Id);
    }
    return release.move();
  }

  /**
   * Leaves out missing volumes, which a mount would create empty, and those with a driver or a
   * device, whose files a prune does not delete.
   */
  async #selectPrunable(names: readonly string[], options: Abortable): Promise<string[]> {
    const wanted = new Set(names);
    for (const { name } of this.#released) wanted.delete(name);
    if (wanted.size === 0) return [];
    return (await this.#listVolumes(options))
      .filter(({ name, isSuperseded }) => wanted.has(name) && !isSuperseded)
      .filter(
        (volume) => storageKind({ name: volume.driver, options: volume.options }) === "engine",
      )
      .map(({ name }) => name);
  }

  /** Not cancellable: the engine could finish creating the container after an abort. */
  async #start(volumes: readonly string[], labels: Labels): Promise<void> {
    const errorPrefix = "Cannot start the container that keeps volumes from being pruned";
    const mounts = volumes.map((source) => {
      const target = `/volumes/${source}`;
      return { kind: "volume", source, target, readOnly: true, noCopy: true } as const;
    });
    const _body = {
      Image: pauseImage,
      Entrypoint: ["/pause"],
      User: "65535:65535",
      Labels: labels,
      HostConfig: {
        Mounts: buildMountSettings(mounts, []),
        NetworkMode: "none",
        CapDrop: ["ALL"],
        LogConfig: { Type: "none", Config: {} },
        // After a reboot, the engine starts it before it accepts a request to prune.
        RestartPolicy: { Name: "always" },
      },
    };
    const create = () =>
      this.#call(errorPrefix, (abortSignal) => {
        const name = `skein-volume-keeper-${crypto.randomUUID().slice(0, 8)}`;
        const request = { _query: { name }, _body, abortSignal };
        return this.#engine.docker.createContainer(request);
      });
    const container = await create().catch(async (error: unknown) => {
      if (!isImageMissing(error)) throw error;
      const { importPauseImage } = await import("../sandbox/pause-image.ts");
      await importPauseImage(this.#engine);
      return await create();
    });
    await this.#call(errorPrefix, () => container.start()).catch(async (error: unknown) => {
      await this.#engine.forceRemoveContainer(container.id);
      throw error;
    });
  }

  #list(filters: Record<string, string[]>, options: Abortable): Promise<ContainerInfo[]> {
    return this.#engine.listContainers("Cannot list containers", { all: true, filters }, options);
  }

  #call<T>(errorPrefix: string, work: (abortSignal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#engine.call(errorPrefix, work, { signal: this.#engine.closedSignal });
  }
}

function volumesOf({ Mounts }: ContainerInfo): string[] {
  return Mounts.flatMap(({ Name }) => Name || []);
}
