import type { ContainerInfo } from "dockerode";
import {
  type Abortable,
  type Clock,
  type Logger,
  messageOf,
  type NodeId,
} from "../../../../../lib/index.ts";
import { containerLabels } from "../../../container-labels.ts";
import type { ContainerRequest } from "../../../container-runtime.ts";
import { hasLeft } from "../../data-home.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";

/** A machine that was found without any is not searched again for so long. */
const noneForMs = 10_000;
/** They stop as their own templates say; whoever waits has a limit of his own. */
const stopLimitMs = 24 * 3_600_000;

/**
 * Containers of former identities of this machine. Its data was lost, or moved away, and it was set
 * up anew: nobody else would ever stop them, and they write to the volumes, and hold the ports, that
 * the new one's tasks need. Those of other daemons on this engine are let alone, also of such that
 * do not run at the moment.
 */
export class DockerLeftovers {
  readonly #engine: DockerEngine;
  readonly #owner: { readonly nodeId: NodeId; readonly clusterId: string };
  readonly #clock: Clock;
  readonly #logger: Logger;
  #noneAtMs: number | undefined;

  constructor(of: {
    readonly engine: DockerEngine;
    readonly owner: { readonly nodeId: NodeId; readonly clusterId: string };
    readonly clock: Clock;
    readonly logger: Logger;
  }) {
    this.#engine = of.engine;
    this.#owner = of.owner;
    this.#clock = of.clock;
    this.#logger = of.logger;
  }

  /** Says in the log what there is; never rejects. */
  async report(wanted: Abortable): Promise<void> {
    try {
      const found = await this.find(wanted);
      if (found.length === 0) return;
      const containers = found.map(nameOf);
      this.#logger.warn({ containers }, "containers of a former identity of this machine run");
    } catch (error) {
      if (!wanted.signal.aborted) this.#logger.debug({ reason: messageOf(error) }, "not searched");
    }
  }

  /** Stops those that have what a task needs. They are not removed, nor is any of their data. */
  async makeRoom(request: ContainerRequest, { signal }: Abortable): Promise<void> {
    const { monotonic } = this.#clock;
    if (this.#noneAtMs !== undefined && monotonic() - this.#noneAtMs < noneForMs) return;
    const found = await this.find({ signal });
    const tasks = new Set(
      found.filter((each) => isInTheWay(each, request)).map((each) => taskOf(each)),
    );
    const stopping = found.filter((each) => tasks.has(taskOf(each)));
    // Those of a pod have the network of its main one, which ends last.
    const guests = stopping.filter(isGuest);
    const others = stopping.filter((each) => !isGuest(each));
    for (const group of [guests, others]) {
      await Promise.all(group.map((each) => this.#stop(each, request, { signal })));
    }
  }

  /** Those that run. */
  async find({ signal }: Abortable): Promise<readonly ContainerInfo[]> {
    const filters = { label: [containerLabels.nodeId], status: ["running", "paused"] };
    const all = await this.#engine.call(
      "The containers of others cannot be listed",
      (abortSignal) => this.#engine.docker.listContainers({ filters, abortSignal }),
      { signal },
    );
    const others = all.filter(({ Labels }) => {
      const { nodeId, clusterId } = this.#owner;
      const isOurs =
        Labels[containerLabels.nodeId] === nodeId &&
        Labels[containerLabels.clusterId] === clusterId;
      return !isOurs;
    });
    if (others.length === 0) this.#noneAtMs = this.#clock.monotonic();
    const gone = await this.#goneOwners(others);
    return others.filter(({ Labels }) => gone.has(ownerOf(Labels)));
  }

  async #goneOwners(containers: readonly ContainerInfo[]): Promise<ReadonlySet<string>> {
    const owners = new Map(containers.map(({ Labels }) => [ownerOf(Labels), Labels]));
    const gone = new Set<string>();
    for (const [owner, labels] of owners) {
      const nodeId = labels[containerLabels.nodeId] ?? "";
      const home = labels[containerLabels.home];
      if (home !== undefined && (await hasLeft(nodeId, home))) gone.add(owner);
    }
    return gone;
  }

  async #stop(
    container: ContainerInfo,
    { name }: ContainerRequest,
    { signal }: Abortable,
  ): Promise<void> {
    const what = `The container ${nameOf(container)}, which a former identity of this machine left running, cannot be stopped`;
    this.#logger.warn(
      { container: nameOf(container), for: name },
      "stopping a container of a former identity of this machine",
    );
    try {
      await this.#engine.call(
        what,
        (abortSignal) => this.#engine.docker.getContainer(container.Id).stop({ abortSignal }),
        { signal, timeoutMs: stopLimitMs },
      );
    } catch (error) {
      const status = engineStatusOf(error);
      if (status !== 304 && status !== 404) throw error; // Else it has ended by itself.
    }
  }
}

/** What is to be told of them to people. */
export function nameOf({ Names, Id }: ContainerInfo): string {
  return Names[0]?.replace(/^\//, "") ?? Id.slice(0, 12);
}

type Labels = ContainerInfo["Labels"];

/** A node may have moved between two of its containers: then each tells of another place. */
function ownerOf(labels: Labels): string {
  return JSON.stringify([labels[containerLabels.nodeId], labels[containerLabels.home]]);
}

function taskOf({ Labels }: ContainerInfo): string {
  return `${Labels[containerLabels.nodeId]} ${Labels[containerLabels.taskId]}`;
}

function isGuest({ HostConfig }: ContainerInfo): boolean {
  return HostConfig.NetworkMode.startsWith("container:");
}

/** Whether it writes where the new one will, holds its port, or does the same work. */
function isInTheWay(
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
