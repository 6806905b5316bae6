// Lists and disables Docker containers that Skein did not create, for the takeover of Compose
// projects.

import type { Abortable } from "../../../../../lib/index.ts";
import { longestTimerMs } from "../../../../../lib/io/system.ts";
import { containerLabels } from "../../../container-labels.ts";
import type { ForeignContainer, ForeignContainers } from "../../../foreign-containers.ts";
import { type DockerEngine, ignoreStatus } from "../docker-engine.ts";
import { normalizeMountPath } from "../volumes/anonymous-volumes.ts";
import { helperContainerLabel } from "../volumes/helper-containers.ts";
import { containerDisplayName } from "./docker-orphans.ts";

export class DockerForeignContainers implements ForeignContainers {
  readonly #engine: DockerEngine;

  constructor(engine: DockerEngine) {
    this.#engine = engine;
  }

  async list(options: Abortable): Promise<readonly ForeignContainer[]> {
    const all = await this.#engine.listContainers("Cannot list containers", { all: true }, options);
    return all
      .map((container) => ({
        id: container.Id,
        name: containerDisplayName(container),
        isRunning: ["running", "paused", "restarting"].includes(container.State),
        labels: container.Labels ?? {},
        mounts: (container.Mounts ?? [])
          .filter(({ Name, Source }) => Name || Source)
          .map(({ Name, Source, Destination, RW }) => ({
            source: Name || normalizeMountPath(Source),
            target: normalizeMountPath(Destination),
            isWritten: RW,
          })),
      }))
      .filter(
        ({ labels }) => !(containerLabels.nodeId in labels || helperContainerLabel in labels),
      );
  }

  async startsAtBoot(id: string, options: Abortable): Promise<boolean> {
    const inspected = await this.#engine.inspectContainer(id, options).catch(ignoreStatus(404));
    // Docker applies `on-failure` at boot too, and a stopped container often has a non-zero status.
    return ["always", "on-failure"].includes(inspected?.HostConfig.RestartPolicy?.Name ?? "");
  }

  async disable(id: string, { signal }: Abortable): Promise<void> {
    const container = this.#engine.docker.getContainer(id);
    if (await this.startsAtBoot(id, { signal })) {
      await this.#engine.call(
        "Cannot change the container's restart policy",
        () => container.update({ RestartPolicy: { Name: "no" } }),
        { signal },
      );
    }
    await this.#engine
      .call("Cannot stop the container", (abortSignal) => container.stop({ abortSignal }), {
        signal,
        timeoutMs: longestTimerMs,
      })
      .catch(ignoreStatus(304, 404));
  }
}
