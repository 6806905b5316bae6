// Finds and stops containers orphaned by an earlier identity of this host.

import type { ContainerInfo } from "dockerode";
import {
  type Abortable,
  type Clock,
  type Logger,
  messageOf,
  type NodeId,
  raceAbort,
} from "../../../../../lib/index.ts";
import { containerLabels } from "../../../container-labels.ts";
import type { ContainerRequest } from "../../../container-runtime.ts";
import { hasAbandonedLocation } from "../../data-location.ts";
import { type DockerEngine, ignoreStatus } from "../docker-engine.ts";

/** How long a search that found no containers of other nodes stays valid. */
const emptyResultTtlMs = 10_000;
/**
 * Effectively unlimited: each container has its own grace period, and the caller its own timeout.
 */
const stopTimeoutMs = 24 * 3_600_000;

/**
 * Containers are orphaned when a host loses its data directory and joins as a new node. Nothing
 * else would stop them, yet they write to volumes and hold ports that new tasks need. Containers of
 * other daemons on the same engine are left alone, even if those daemons are stopped.
 */
export class DockerOrphans {
  readonly #engine: DockerEngine;
  readonly #owner: { readonly nodeId: NodeId; readonly clusterId: string };
  readonly #clock: Clock;
  readonly #logger: Logger;
  #emptyAtMs: number | undefined;
  #search: Promise<readonly ContainerInfo[]> | undefined;

  constructor(options: {
    readonly engine: DockerEngine;
    readonly owner: { readonly nodeId: NodeId; readonly clusterId: string };
    readonly clock: Clock;
    readonly logger: Logger;
  }) {
    this.#engine = options.engine;
    this.#owner = options.owner;
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /** Logs any orphaned containers. Never rejects. */
  async report(options: Abortable): Promise<void> {
    try {
      const found = await this.find(options);
      if (found.length === 0) return;
      const containers = found.map(containerDisplayName);
      this.#logger.warn(
        { containers },
        "containers of a former identity of this node are running; stop them with `docker stop` if they are not needed",
      );
    } catch (error) {
      if (!options.signal.aborted)
        this.#logger.debug({ reason: messageOf(error) }, "search for orphaned containers failed");
    }
  }

  /** Stops the orphans that conflict with a request. They and their data are not removed. */
  async stopConflicting(request: ContainerRequest, { signal }: Abortable): Promise<void> {
    const { monotonic } = this.#clock;
    if (this.#emptyAtMs !== undefined && monotonic() - this.#emptyAtMs < emptyResultTtlMs) return;
    // Replicas start together, and one search serves them all.
    this.#search ??= this.find({ signal: this.#engine.closedSignal }).finally(() => {
      this.#search = undefined;
    });
    const found = await raceAbort(this.#search, signal);
    const tasks = new Set(
      found.filter((each) => conflictsWith(each, request)).map((each) => taskKey(each)),
    );
    const stopping = found.filter((each) => tasks.has(taskKey(each)));
    // Stop a pod's main container last, because the others share its network.
    const sidecars = stopping.filter(sharesNetwork);
    const others = stopping.filter((each) => !sharesNetwork(each));
    for (const group of [sidecars, others]) {
      await Promise.all(group.map((each) => this.#stop(each, request, { signal })));
    }
  }

  /** Lists the running orphans. */
  async find({ signal }: Abortable): Promise<readonly ContainerInfo[]> {
    const filters = { label: [containerLabels.nodeId], status: ["running", "paused"] };
    const errorPrefix = "Cannot list the containers of other nodes";
    const all = await this.#engine.listContainers(errorPrefix, { filters }, { signal });
    const others = all.filter(({ Labels }) => {
      const { nodeId, clusterId } = this.#owner;
      const isOurs =
        Labels[containerLabels.nodeId] === nodeId &&
        Labels[containerLabels.clusterId] === clusterId;
      return !isOurs;
    });
    if (others.length === 0) this.#emptyAtMs = this.#clock.monotonic();
    const abandoned = await this.#findAbandonedOwners(others);
    return others.filter(({ Labels }) => abandoned.has(ownerKey(Labels)));
  }

  async #findAbandonedOwners(containers: readonly ContainerInfo[]): Promise<ReadonlySet<string>> {
    const owners = new Map(containers.map(({ Labels }) => [ownerKey(Labels), Labels]));
    const abandoned = new Set<string>();
    for (const [owner, labels] of owners) {
      const nodeId = labels[containerLabels.nodeId] ?? "";
      const dataLocation = labels[containerLabels.dataLocation];
      if (dataLocation !== undefined && (await hasAbandonedLocation(nodeId, dataLocation)))
        abandoned.add(owner);
    }
    return abandoned;
  }

  async #stop(
    container: ContainerInfo,
    { name }: ContainerRequest,
    { signal }: Abortable,
  ): Promise<void> {
    const errorPrefix = `Cannot stop container ${containerDisplayName(container)}, which a former identity of this node left running`;
    this.#logger.warn(
      { container: containerDisplayName(container), for: name },
      "stopping a container of a former identity of this node; its data is kept, no action is needed",
    );
    const stop = (abortSignal: AbortSignal) =>
      this.#engine.docker.getContainer(container.Id).stop({ abortSignal });
    // 304 and 404 mean that it has already stopped.
    await this.#engine
      .call(errorPrefix, stop, { signal, timeoutMs: stopTimeoutMs })
      .catch(ignoreStatus(304, 404));
  }
}

/** Returns a container's name for messages. */
export function containerDisplayName({ Names, Id }: ContainerInfo): string {
  return Names[0]?.replace(/^\//, "") ?? Id.slice(0, 12);
}

type Labels = ContainerInfo["Labels"];

/**
 * Includes the data location, since a node's data directory may have moved between two containers.
 */
function ownerKey(labels: Labels): string {
  return JSON.stringify([labels[containerLabels.nodeId], labels[containerLabels.dataLocation]]);
}

function taskKey({ Labels }: ContainerInfo): string {
  return `${Labels[containerLabels.nodeId]} ${Labels[containerLabels.taskId]}`;
}

function sharesNetwork({ HostConfig }: ContainerInfo): boolean {
  // Podman's listing has no `HostConfig`, so it stops a pod's containers together.
  return HostConfig?.NetworkMode?.startsWith("container:") ?? false;
}

/**
 * Whether an orphan belongs to the same service as the request, or shares a mount or host port with
 * it.
 */
function conflictsWith(
  { Labels, Mounts, Ports }: ContainerInfo,
  { template, labels }: ContainerRequest,
): boolean {
  const service = containerLabels.service;
  if (Labels[service] !== undefined && Labels[service] === labels[service]) return true;
  const sources = new Set(Mounts.map((each) => (each.Type === "volume" ? each.Name : each.Source)));
  return (
    template.mounts.some(({ source }) => source !== undefined && sources.has(source)) ||
    template.hostPorts.some(({ published, protocol }) =>
      Ports.some(({ PublicPort, Type }) => PublicPort === published && Type === protocol),
    )
  );
}
