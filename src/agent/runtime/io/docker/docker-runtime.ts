// The `ContainerRuntime` for Docker and Podman.

import { join } from "node:path";
import {
  type Abortable,
  Cell,
  type Clock,
  type Logger,
  type NodeId,
  type TaskId,
} from "../../../../lib/index.ts";
import type { RegistryLogin } from "../../../../model/spec/images/registry-login.ts";
import { AttachDesk } from "../../attach-desk.ts";
import type { ContainerConsole, ExecRequest } from "../../container-console.ts";
import { containerLabels } from "../../container-labels.ts";
import type {
  Container,
  ContainerRequest,
  ContainerRuntime,
  EngineDns,
  LoginCheck,
  LogLine,
  LogOptions,
  MemoryAlarm,
  PullOptions,
  RemoveOptions,
  RunOptions,
  RuntimeInfo,
} from "../../container-runtime.ts";
import { RuntimeError } from "../../errors.ts";
import { settleIn, showLife } from "../data-home.ts";
import { equipmentOf } from "./containers/docker-equipment.ts";
import { DockerForeignContainers } from "./containers/docker-foreign.ts";
import { InspectionCache } from "./containers/docker-inspections.ts";
import { DockerLeftovers, nameOf } from "./containers/docker-leftovers.ts";
import { OwnDockerContainers } from "./containers/docker-lifecycle.ts";
import { DockerListings } from "./containers/docker-listings.ts";
import { DockerStarts } from "./containers/docker-start.ts";
import { DockerEngine, engineSocketPath } from "./docker-engine.ts";
import { followEvents } from "./docker-events.ts";
import { readEngineDns } from "./engine-dns.ts";
import { EngineLife } from "./engine-life.ts";
import { DockerImageStore } from "./images/docker-image-store.ts";
import { DockerImages } from "./images/docker-images.ts";
import { checkDockerLogin } from "./images/docker-login.ts";
import { isMadeOfImage, pinDockerImage } from "./images/docker-pins.ts";
import { attachToDocker } from "./streams/docker-attach.ts";
import { openDockerExec } from "./streams/docker-console.ts";
import { execInDocker } from "./streams/docker-exec.ts";
import { openLogStream, readFrames, readLogLines } from "./streams/docker-logs.ts";
import { DockerFiles } from "./volumes/docker-files.ts";
import { DockerVolumeStore } from "./volumes/docker-volume-store.ts";
import { LeftVolumes } from "./volumes/docker-volumes.ts";

export type DockerRuntimeOptions = {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  /** Default: `DOCKER_HOST`, then `/var/run/docker.sock`. */
  readonly socketPath?: string;
  /** The engine network that tasks attach to. Default: `bridge`. */
  readonly network?: string;
  /** The address on which host-mode ports are bound. Default: all addresses. */
  readonly hostAddress?: string;
  /** The directory for the runtime's state. If absent, nothing is persisted. */
  readonly dataDir?: string;
  readonly logger: Logger;
  readonly clock: Clock;
};

/**
 * Opens the runtime for the local engine, even if that is down. Calls fail with
 * `engine_unreachable` until it responds, and subscribers are notified when it does.
 */
export async function openDockerRuntime(options: DockerRuntimeOptions): Promise<ContainerRuntime> {
  const socketPath = options.socketPath ?? engineSocketPath(process.env["DOCKER_HOST"]);
  const { nodeId, dataDir } = options;
  const home = dataDir === undefined ? undefined : await settleIn(dataDir, nodeId);
  const sign = await showLife(nodeId);
  return new DockerRuntime(await DockerEngine.open(socketPath), { ...options, home, sign });
}

type Settled = {
  /** The location of the data directory. */
  readonly home: string | undefined;
  /** Shows other daemons that this node is running. */
  readonly sign: Disposable;
};

class DockerRuntime implements ContainerRuntime {
  readonly volumes: DockerVolumeStore;
  readonly foreign: DockerForeignContainers;
  readonly files: DockerFiles;
  readonly images: DockerImageStore;
  readonly dns: Cell<EngineDns>;
  readonly #engine: DockerEngine;
  readonly #containers: OwnDockerContainers;
  readonly #desk = new AttachDesk();
  readonly #inspections = new InspectionCache();
  readonly #life: EngineLife;
  readonly #images: DockerImages;
  readonly #leftovers: DockerLeftovers;
  readonly #starts: DockerStarts;
  readonly #sign: Disposable;
  readonly #listings: DockerListings;
  readonly #listeners = new Set<(alarm?: MemoryAlarm) => void>();
  readonly #closing = new AbortController();
  readonly #following: Promise<void>;

  constructor(engine: DockerEngine, options: DockerRuntimeOptions & Settled) {
    const { nodeId, clusterId, network = "bridge", hostAddress = "" } = options;
    const { dataDir, home, logger, clock } = options;
    this.#engine = engine;
    this.dns = new Cell(readEngineDns(engine.socketPath));
    this.#life = new EngineLife({
      socketPath: engine.socketPath,
      file: dataDir === undefined ? undefined : join(dataDir, "engine.json"),
      logger,
    });
    this.#images = new DockerImages(engine, options.clock);
    this.images = new DockerImageStore(engine, (name) => this.#images.forget(name));
    this.#containers = new OwnDockerContainers(engine, { nodeId, clusterId });
    this.files = new DockerFiles(engine, this.#containers);
    this.#sign = options.sign;
    const owner = { nodeId, clusterId };
    this.volumes = new DockerVolumeStore(engine, owner);
    this.foreign = new DockerForeignContainers(engine);
    this.#leftovers = new DockerLeftovers({ engine, owner, clock, logger });
    this.#starts = new DockerStarts({
      engine,
      containers: this.#containers,
      images: this.#images,
      leftovers: this.#leftovers,
      leftVolumes: new LeftVolumes(dataDir && join(dataDir, "volumes.json"), logger),
      desk: this.#desk,
      placement: { nodeId, clusterId, network, hostAddress, home, dns: this.dns },
      logger: options.logger,
    });
    const labels = [
      `${containerLabels.nodeId}=${nodeId}`,
      `${containerLabels.clusterId}=${clusterId}`,
    ];
    this.#listings = new DockerListings({
      engine,
      labels,
      containers: this.#containers,
      inspections: this.#inspections,
      life: this.#life,
      clock,
    });
    this.#following = followEvents(engine, {
      labels,
      listener: {
        onConnect: () => {
          this.dns.set(readEngineDns(engine.socketPath));
          this.#inspections.setHearing(true);
          void this.#leftovers.report({ signal: this.#closing.signal });
          this.#changed();
        },
        onEvent: (containerId, alarm) => {
          this.#inspections.hear(containerId);
          this.#changed(alarm);
        },
        onDisconnect: () => {
          this.#inspections.setHearing(false);
          this.#life.doubt();
          // Trigger a listing. Otherwise the outage would go unnoticed until the next resync.
          this.#changed();
        },
      },
      clock: options.clock,
      logger: options.logger,
      signal: this.#closing.signal,
    });
  }

  async info({ signal }: Abortable): Promise<RuntimeInfo> {
    const info = await this.#engine.call(
      "Cannot get the engine's info",
      () => this.#engine.docker.info(),
      { signal },
    );
    const equipment = equipmentOf(info);
    return {
      kind: "docker",
      version: String(info.ServerVersion),
      os: String(info.OSType),
      arch: platformArchitecture(String(info.Architecture)),
      cpuMillis: Number(info.NCPU) * 1000,
      memoryBytes: Number(info.MemTotal),
      ...(equipment && { equipment }),
    };
  }

  async list(options: Abortable): Promise<readonly Container[]> {
    return await this.#listings.list(options);
  }

  async pinImage(
    image: string,
    options: PullOptions & { readonly isFresh?: boolean },
  ): Promise<string | undefined> {
    return await pinDockerImage(this.#engine, image, options);
  }

  async isMadeOf(containerId: string, image: string, options: Abortable): Promise<boolean> {
    return await isMadeOfImage(this.#engine, { containerId, image }, options);
  }

  async checkLogin(
    registry: string,
    options: { readonly login: RegistryLogin; readonly signal: AbortSignal },
  ): Promise<LoginCheck> {
    return await checkDockerLogin(this.#engine, registry, options);
  }

  async ensureImage(image: string, options: PullOptions): Promise<void> {
    await this.#answered(this.#images.ensure(image, options), options.signal);
  }

  async run(request: ContainerRequest, options: RunOptions): Promise<string> {
    using _deed = this.#listings.deed();
    return await this.#answered(this.#starts.run(request, options), options.signal);
  }

  async leftovers(options: Abortable): Promise<readonly string[]> {
    return (await this.#leftovers.find(options)).map(nameOf);
  }

  async stop(
    containerId: string,
    options: {
      readonly graceMs: number;
      readonly stopSignal?: string;
      readonly signal: AbortSignal;
    },
  ): Promise<void> {
    using _deed = this.#listings.deed();
    await this.#containers.stop(containerId, options);
  }

  async remove(containerId: string, options: RemoveOptions): Promise<void> {
    using _deed = this.#listings.deed();
    const inspected = await this.#containers.inspect(containerId, options);
    if (inspected === undefined) return;
    const { volumeOwner } = options;
    if (volumeOwner !== undefined) {
      await this.#starts.leftVolumes.leave(volumeOwner, inspected.mounts);
    }
    await this.#containers.remove(containerId, options);
  }

  async exec(
    containerId: string,
    argv: readonly string[],
    { signal }: Abortable,
  ): Promise<{ readonly exitCode: number; readonly output: string }> {
    const where = { containers: this.#containers, containerId };
    return await execInDocker(this.#engine, where, argv, { signal });
  }

  async openExec(
    containerId: string,
    request: ExecRequest,
    { signal }: Abortable,
  ): Promise<ContainerConsole> {
    await this.#containers.requireOwn(containerId, { signal });
    return await openDockerExec(this.#engine, containerId, request, { signal });
  }

  async attach(taskId: TaskId, { signal }: Abortable): Promise<ContainerConsole> {
    // Listing first is safe: a container that waits for its client cannot start in between.
    const known = (await this.list({ signal })).find((each) => each.taskId === taskId);
    if (known === undefined || known.state.kind === "created") {
      return await this.#desk.join(taskId, { signal });
    }
    if (known.state.kind === "exited") {
      throw new RuntimeError("invalid_request", `The container of task ${taskId} has exited.`);
    }
    const inspected = await this.#containers.inspect(known.id, { signal });
    return await attachToDocker(this.#engine, known.id, { tty: inspected?.tty ?? false, signal });
  }

  async *logs(containerId: string, options: LogOptions): AsyncGenerator<LogLine> {
    const { signal } = options;
    try {
      await this.#containers.requireOwn(containerId, { signal });
      const stream = await openLogStream(this.#engine, containerId, options);
      try {
        yield* readLogLines(readFrames(stream));
      } finally {
        stream.destroy();
      }
    } catch (error) {
      if (signal.aborted || this.#closing.signal.aborted) return; // The stream was closed on request.
      if (error instanceof RuntimeError) throw error;
      const message = `The log stream of container ${containerId} ended unexpectedly.`;
      throw new RuntimeError("engine_unreachable", message, { cause: error });
    }
  }

  subscribe(listener: (alarm?: MemoryAlarm) => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listeners.clear();
    this.#closing.abort();
    this.#engine[Symbol.dispose]();
    this.#sign[Symbol.dispose]();
    await this.#following;
  }

  /** Converts errors from an engine that is shutting down to `engine_unreachable`. */
  async #answered<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
    try {
      return await work;
    } catch (error) {
      throw await this.#life.explain(error, { signal });
    }
  }

  #changed(alarm?: MemoryAlarm): void {
    for (const listener of [...this.#listeners]) listener(alarm);
  }
}

function platformArchitecture(name: string): string {
  if (name === "x86_64") return "amd64";
  return name === "aarch64" ? "arm64" : name;
}
