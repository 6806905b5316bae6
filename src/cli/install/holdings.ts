import { type ContainerRuntime, containerLabels } from "../../agent/runtime/index.ts";
import { chooseRuntime } from "../../agent/runtime/io/choose-runtime.ts";
import { emptyImage } from "../../agent/runtime/io/docker/volumes/docker-hatches.ts";
import { isClaimed, tagsOf } from "../../features/images/io/cleaner.ts";
import { Ledger } from "../../features/images/io/ledger.ts";
import { silentLogger as logger, type NodeId } from "../../lib/index.ts";
import { systemClock as clock } from "../../lib/io/system.ts";
import { pathsOf } from "../../node/paths.ts";
import type { Settings } from "../../node/settings.ts";

/** The daemon that knew each task's own grace period is gone. */
const graceMs = 30_000;

export type Member = { readonly nodeId: NodeId; readonly clusterId: string };

/** What a member has in this machine's engine, or as its processes. */
export class Holdings {
  readonly #settings: Settings;
  readonly #member: Member;
  readonly #signal: AbortSignal;

  constructor(settings: Settings, member: Member, signal: AbortSignal) {
    this.#settings = settings;
    this.#member = member;
    this.#signal = signal;
  }

  /** Those that the cluster made. What a plugin keeps may be other machines' data too. */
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
        // With an owner, volumes that nobody named stay too.
        await runtime.remove(id, { volumeOwner: taskId, signal });
      }),
    );
    await runtime.images?.remove(`${emptyImage.repo}:${emptyImage.tag}`, {
      withParents: false,
      signal,
    });
  }

  /** And the images that Skein brought; of those that it found, only the tags that it added. */
  async removeData(volumes: readonly string[]): Promise<void> {
    const signal = this.#signal;
    await using runtime = await this.#open();
    for (const name of volumes) await runtime.volumes?.remove(name, { signal });
    const ledger = new Ledger(pathsOf(this.#settings.dataDirectory).images, logger);
    for (const { name, id, origin } of ledger.all()) {
      const facts = await runtime.images?.find(name, { signal });
      if (facts?.id !== id || isClaimed(name, facts)) continue;
      if (origin === "found" && tagsOf(facts).length <= 1) continue;
      await runtime.images?.remove(name, { withParents: origin === "built", signal });
    }
  }

  async #open(): Promise<ContainerRuntime> {
    const { runtime, dataDirectory } = this.#settings;
    const dataDir = pathsOf(dataDirectory).containers;
    const options = { ...this.#member, dataDir, logger, clock, signal: this.#signal };
    return (await chooseRuntime(runtime, options)).runtime;
  }
}
