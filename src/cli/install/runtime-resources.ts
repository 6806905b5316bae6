// Finds and removes a node's containers, volumes and images during `skein uninstall`.

import { type ContainerRuntime, containerLabels } from "../../agent/runtime/index.ts";
import { chooseRuntime } from "../../agent/runtime/io/choose-runtime.ts";
import { emptyImage } from "../../agent/runtime/io/docker/volumes/helper-containers.ts";
import { pauseImage } from "../../agent/runtime/sandbox.ts";
import { hasUserTag, listPlainTags } from "../../features/images/io/image-gc.ts";
import { ImageLedger } from "../../features/images/io/image-ledger.ts";
import { silentLogger as logger, type NodeId } from "../../lib/index.ts";
import { systemClock as clock } from "../../lib/io/system.ts";
import { resolveNodePaths } from "../../node/paths.ts";
import type { Settings } from "../../node/settings.ts";

/** Used for all tasks: the daemon that knew their grace periods has stopped. */
const graceMs = 30_000;

export type MemberIds = { readonly nodeId: NodeId; readonly clusterId: string };

/** The resources that a node owns in this host's container or process runtime. */
export class RuntimeResources {
  readonly #settings: Settings;
  readonly #member: MemberIds;
  readonly #signal: AbortSignal;

  constructor(settings: Settings, member: MemberIds, signal: AbortSignal) {
    this.#settings = settings;
    this.#member = member;
    this.#signal = signal;
  }

  /** Lists the cluster's local volumes. Plugin volumes may hold other nodes' data too. */
  async volumes(): Promise<readonly string[]> {
    if (this.#settings.runtime === "process") return [];
    await using runtime = await this.#open();
    const all = (await runtime.volumes?.list({ signal: this.#signal })) ?? [];
    return all
      .filter(({ labels }) => labels[containerLabels.clusterId] === this.#member.clusterId)
      .flatMap(({ name, driver }) => (driver === "local" ? name : []))
      .sort();
  }

  async removeContainers(): Promise<void> {
    const signal = this.#signal;
    await using runtime = await this.#open();
    await Promise.all(
      (await runtime.list({ signal })).map(async ({ id, taskId }) => {
        await runtime.stop(id, { graceMs, signal });
        // Passing an owner keeps anonymous volumes.
        await runtime.remove(id, { volumeOwner: taskId, signal });
      }),
    );
    await runtime.volumes?.keep([], { signal });
    for (const image of [`${emptyImage.repo}:${emptyImage.tag}`, pauseImage])
      await runtime.images?.remove(image, { withParents: false, signal });
  }

  /**
   * Removes volumes and the images that Skein added. Pre-existing images only lose Skein's tags.
   */
  async removeData(volumes: readonly string[]): Promise<void> {
    const signal = this.#signal;
    await using runtime = await this.#open();
    for (const name of volumes) await runtime.volumes?.remove(name, { signal });
    await runtime.volumes?.superseded.removePlaceholders(() => true, { signal });
    const ledger = new ImageLedger(resolveNodePaths(this.#settings.dataDirectory).images, logger);
    for (const { name, id, origin } of ledger.all()) {
      const image = await runtime.images?.find(name, { signal });
      if (image?.id !== id || hasUserTag(name, image)) continue;
      if (origin === "found" && listPlainTags(image).length <= 1) continue;
      await runtime.images?.remove(name, { withParents: origin === "built", signal });
    }
  }

  async #open(): Promise<ContainerRuntime> {
    const { runtime, dataDirectory } = this.#settings;
    const dataDir = resolveNodePaths(dataDirectory).containers;
    const options = { ...this.#member, dataDir, logger, clock, signal: this.#signal };
    return (await chooseRuntime(runtime, options)).runtime;
  }
}
