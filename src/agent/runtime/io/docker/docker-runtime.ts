// The `ContainerRuntime` for Docker and Podman.

import { join } from "node:path";
import {
  type Abortable,
  Cell,
  type Clock,
  type Logger,
  type NodeId,
  startController,
  type TaskId,
} from "../../../../lib/index.ts";
import type { RegistryLogin } from "../../../../model/spec/images/registry-login.ts";
import { AttachRegistry } from "../../attach-registry.ts";
import { containerLabels } from "../../container-labels.ts";
import type {
  AttachOptions,
  Container,
  ContainerLogLine,
  ContainerLogOptions,
  ContainerRequest,
  ContainerRunOptions,
  ContainerRuntime,
  EngineDns,
  ExecResult,
  LoginCheck,
  OomEvent,
  PinImageOptions,
  PullOptions,
  RemovalHook,
  RemoveOptions,
  RuntimeInfo,
  SandboxOptions,
  StopOptions,
} from "../../container-runtime.ts";
import type { ContainerSession, ExecRequest } from "../../container-session.ts";
import { RuntimeError } from "../../errors.ts";
import type { FileOwner } from "../../user-remap.ts";
import { CgroupPauses } from "../cgroup-pauses.ts";
import { claimDataDirectory, openLivenessSocket } from "../data-location.ts";
import { TaskAddresses } from "./address/task-addresses.ts";
import { parseEngineDevices } from "./containers/docker-devices.ts";
import { DockerForeignContainers } from "./containers/docker-foreign.ts";
import { OwnedDockerContainers } from "./containers/docker-lifecycle.ts";
import { DockerLister } from "./containers/docker-lister.ts";
import { containerDisplayName, DockerOrphans } from "./containers/docker-orphans.ts";
import { DockerStarter } from "./containers/docker-start.ts";
import { InspectionCache } from "./containers/inspection-cache.ts";
import { DockerEngine } from "./docker-engine.ts";
import { followEvents, wasContainerSignalled } from "./docker-events.ts";
import { findEngineDirectories } from "./engine-directories.ts";
import { readEngineDns } from "./engine-dns.ts";
import { isNetworkIsolated } from "./engine-network.ts";
import { EngineRestartDetector } from "./engine-restart-detector.ts";
import { engineSocketPath } from "./engine-socket.ts";
import { DockerImageStore } from "./images/docker-image-store.ts";
import { DockerImages } from "./images/docker-images.ts";
import { checkDockerLogin } from "./images/docker-login.ts";
import { pinDockerImage, usesCurrentDockerImage } from "./images/docker-pins.ts";
import { attachToDocker } from "./streams/docker-attach.ts";
import { execInDocker } from "./streams/docker-exec.ts";
import { openLogStream, readFrames, readLogLines } from "./streams/docker-logs.ts";
import { openDockerExec } from "./streams/docker-session.ts";
import { RetainedVolumes } from "./volumes/anonymous-volumes.ts";
import { DockerFiles } from "./volumes/docker-files.ts";
import { DockerVolumeStore } from "./volumes/docker-volume-store.ts";

/** A user-defined network can be recreated with other options while the engine runs. */
const networkResyncMs = 300_000;

export type DockerRuntimeOptions = {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  /** Default: `DOCKER_HOST`, then that of the installed engine. */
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
  const dataLocation =
    dataDir === undefined ? undefined : await claimDataDirectory(dataDir, nodeId);
  const livenessSocket = await openLivenessSocket(nodeId);
  return new DockerRuntime(await DockerEngine.open(socketPath), {
    ...options,
    dataLocation,
    livenessSocket,
  });
}

type NodePresence = {
  /** The location of the data directory. */
  readonly dataLocation: string | undefined;
  /** Shows other daemons that this node is running. */
  readonly livenessSocket: Disposable;
};

class DockerRuntime implements ContainerRuntime {
  readonly volumes: DockerVolumeStore;
  readonly foreign: DockerForeignContainers;
  readonly files: DockerFiles;
  readonly pauses: CgroupPauses | undefined;
  readonly images: DockerImageStore;
  readonly dns: Cell<EngineDns>;
  readonly isBridgeIsolated = new Cell(false);
  readonly #engine: DockerEngine;
  readonly #containers: OwnedDockerContainers;
  readonly #attachRegistry = new AttachRegistry();
  readonly #inspections = new InspectionCache();
  readonly #restartDetector: EngineRestartDetector;
  readonly #images: DockerImages;
  readonly #orphans: DockerOrphans;
  readonly #addresses: TaskAddresses;
  readonly #starter: DockerStarter;
  readonly #livenessSocket: Disposable;
  readonly #lister: DockerLister;
  readonly #listeners = new Set<(oomEvent?: OomEvent) => void>();
  /** The containers whose events are reported when their start ends. */
  readonly #deferredEvents = new Set<string>();
  readonly #closing = new AbortController();
  readonly #following: Promise<void>;

  constructor(engine: DockerEngine, options: DockerRuntimeOptions & NodePresence) {
    const { nodeId, clusterId, network = "bridge", hostAddress = "" } = options;
    const { dataDir, dataLocation, logger, clock } = options;
    this.#engine = engine;
    this.dns = new Cell(readEngineDns(engine.socketPath));
    this.#restartDetector = new EngineRestartDetector({
      socketPath: engine.socketPath,
      apiVersion: () => engine.apiVersion,
      file: dataDir === undefined ? undefined : join(dataDir, "engine.json"),
      logger,
    });
    this.#images = new DockerImages(engine, options.clock);
    this.images = new DockerImageStore(engine, (name, inspection) =>
      this.#images.recordInspection(name, inspection),
    );
    this.#containers = new OwnedDockerContainers(engine, { nodeId, clusterId });
    this.files = new DockerFiles(engine, this.#containers);
    if (dataDir !== undefined)
      this.pauses = new CgroupPauses({ record: join(dataDir, "paused-cgroups"), clock, logger });
    this.#livenessSocket = options.livenessSocket;
    const owner = { nodeId, clusterId };
    this.volumes = new DockerVolumeStore(engine, owner);
    this.foreign = new DockerForeignContainers(engine);
    this.#orphans = new DockerOrphans({ engine, owner, clock, logger });
    this.#addresses = new TaskAddresses({
      engine,
      containers: this.#containers,
      images: this.#images,
      directory: dataDir,
      clock,
      logger,
      signal: engine.closedSignal,
    });
    this.#starter = new DockerStarter({
      engine,
      addresses: this.#addresses,
      containers: this.#containers,
      images: this.#images,
      volumes: this.volumes,
      orphans: this.#orphans,
      retainedVolumes: new RetainedVolumes(dataDir && join(dataDir, "volumes.json"), logger),
      attachRegistry: this.#attachRegistry,
      settings: { nodeId, clusterId, network, hostAddress, dataLocation, dns: this.dns },
      dataDirectory: dataDir,
      logger: options.logger,
    });
    const labels = [
      `${containerLabels.nodeId}=${nodeId}`,
      `${containerLabels.clusterId}=${clusterId}`,
    ];
    this.#lister = new DockerLister({
      engine,
      labels,
      containers: this.#containers,
      inspections: this.#inspections,
      restartDetector: this.#restartDetector,
      pauses: this.pauses,
      clock,
    });
    this.#following = this.#follow(labels, this.#watchNetwork(network, options), options);
  }

  async info({ signal }: Abortable): Promise<RuntimeInfo> {
    const info = await this.#engine.info({ signal });
    const { name, version, apiVersion } = await this.#engine.identify({ signal });
    const remappedRoot = parseRemappedRoot(info);
    const devices = parseEngineDevices(info);
    const directories = await findEngineDirectories(info);
    return {
      kind: "docker",
      version: name === "unknown" ? String(info.ServerVersion) : version,
      ...(apiVersion && { apiVersion }),
      ...(remappedRoot && { remappedRoot }),
      os: String(info.OSType),
      arch: toOciArchitecture(String(info.Architecture)),
      cpuMillis: Number(info.NCPU) * 1000,
      memoryBytes: Number(info.MemTotal),
      ...(devices && { equipment: devices }),
      ...(info.MemoryLimit === false && { lacksMemoryLimits: true }),
      ...(directories && { directories }),
    };
  }

  async list(options: Abortable): Promise<readonly Container[]> {
    return await this.#addresses.list(() => this.#lister.list(options));
  }

  async pinImage(image: string, options: PinImageOptions): Promise<string | undefined> {
    return await pinDockerImage(this.#engine, image, options);
  }

  async usesCurrentImage(containerId: string, image: string, options: Abortable): Promise<boolean> {
    return await usesCurrentDockerImage(this.#engine, { containerId, image }, options);
  }

  async wasSignalled(
    containerId: string,
    { finishedAtMs, signal }: Abortable & { readonly finishedAtMs: number },
  ): Promise<boolean> {
    return await wasContainerSignalled(this.#engine, { containerId, finishedAtMs }, { signal });
  }

  async isInsecureRegistry(registry: string, options: Abortable): Promise<boolean> {
    const { isInsecureRegistry } = await import("./images/insecure-registries.ts");
    return await isInsecureRegistry(this.#engine, registry, options);
  }

  async checkLogin(
    registry: string,
    options: { readonly login: RegistryLogin; readonly signal: AbortSignal },
  ): Promise<LoginCheck> {
    return await checkDockerLogin(this.#engine, registry, options);
  }

  async ensureImage(image: string, options: PullOptions): Promise<void> {
    await this.#detectShutdown(this.#images.ensure(image, options), options.signal);
  }

  async run(request: ContainerRequest, options: ContainerRunOptions): Promise<string> {
    using cleanup = new DisposableStack();
    cleanup.defer(() => this.#notifyOfDeferredEvents());
    cleanup.use(this.#lister.trackMutation());
    return await this.#detectShutdown(this.#starter.run(request, options), options.signal);
  }

  async configureSandbox(sandbox: Container, options: SandboxOptions): Promise<void> {
    const { configureSandbox } = await import("./sandbox/configure-sandbox.ts");
    await configureSandbox(this.#engine, sandbox, options);
  }

  async listOrphans(options: Abortable): Promise<readonly string[]> {
    return (await this.#orphans.find(options)).map(containerDisplayName);
  }

  async stop(containerId: string, options: StopOptions): Promise<void> {
    using _mutation = this.#lister.trackMutation();
    await this.#containers.stop(containerId, options);
  }

  async remove(containerId: string, options: RemoveOptions): Promise<void> {
    using _mutation = this.#lister.trackMutation();
    const inspected = await this.#containers.inspect(containerId, options);
    if (inspected === undefined) return;
    const { volumeOwner } = options;
    if (volumeOwner !== undefined) {
      await this.#starter.retainedVolumes.retain(volumeOwner, inspected.mounts);
    }
    await this.#containers.runRemovalHook(inspected.container);
    await this.#containers.remove(containerId, options);
  }

  setRemovalHook(hook: RemovalHook): void {
    this.#containers.setRemovalHook(hook);
  }

  async exec(
    containerId: string,
    argv: readonly string[],
    { signal }: Abortable,
  ): Promise<ExecResult> {
    const target = { containers: this.#containers, containerId };
    return await execInDocker(this.#engine, target, argv, { signal });
  }

  async openExec(
    containerId: string,
    request: ExecRequest,
    { signal }: Abortable,
  ): Promise<ContainerSession> {
    const launcher = await this.#containers.assertOwned(containerId, { signal });
    const argv = [...launcher, ...request.argv];
    await this.pauses?.waitUntilResumed({ signal });
    return await openDockerExec(this.#engine, containerId, { ...request, argv }, { signal });
  }

  async attach(taskId: TaskId, { containerId, signal }: AttachOptions): Promise<ContainerSession> {
    // Listing first is safe: a container that waits for its client cannot start in between.
    const container = (await this.list({ signal })).find((each) => each.taskId === taskId);
    const id = containerId ?? (container?.state.kind === "created" ? undefined : container?.id);
    if (id === undefined) {
      return await this.#attachRegistry.waitForContainer(taskId, { signal });
    }
    // The listing may be stale: an exit is reported to its waiters before its event is sent.
    const inspected = await this.#containers.inspect(id, { signal });
    if (inspected?.container.state.kind !== "running") {
      throw new RuntimeError(
        "invalid_request",
        `Cannot attach to task ${taskId}: its container has exited. Read its logs instead.`,
      );
    }
    return await attachToDocker(this.#engine, id, {
      tty: inspected.tty,
      signal,
    });
  }

  async *logs(containerId: string, options: ContainerLogOptions): AsyncGenerator<ContainerLogLine> {
    const { signal } = options;
    try {
      await this.#containers.assertOwned(containerId, { signal });
      const hasFixedFragments = !(await this.#engine.isPodman({ signal }));
      const stream = await openLogStream(this.#engine, containerId, options);
      try {
        yield* readLogLines(readFrames(stream), { hasFixedFragments });
      } finally {
        stream.destroy();
      }
    } catch (error) {
      if (signal.aborted || this.#closing.signal.aborted) return; // The stream was closed on request.
      if (error instanceof RuntimeError) throw error;
      const message = `The log stream of container ${containerId} ended unexpectedly. Check that the container engine is running, then try again.`;
      throw new RuntimeError("engine_unreachable", message, { cause: error });
    }
  }

  subscribe(listener: (oomEvent?: OomEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listeners.clear();
    this.#closing.abort();
    this.#engine[Symbol.dispose]();
    this.#livenessSocket[Symbol.dispose]();
    await this.#following;
  }

  #follow(
    labels: readonly string[],
    networkWatch: { wake(): void },
    options: DockerRuntimeOptions,
  ): Promise<void> {
    const engine = this.#engine;
    return followEvents(engine, {
      labels,
      listener: {
        onConnect: () => {
          this.dns.set(readEngineDns(engine.socketPath));
          this.#inspections.setConnected(true);
          networkWatch.wake();
          void this.#orphans.report({ signal: this.#closing.signal });
          this.#notify();
        },
        onEvent: (containerId, oomEvent) => {
          this.#inspections.invalidate(containerId);
          // A listing would show it as not started until it has its address.
          const canWait = oomEvent === undefined && this.#addresses.isStarting(containerId);
          if (canWait) this.#deferredEvents.add(containerId);
          else this.#notify(oomEvent);
        },
        onDisconnect: () => {
          engine.markDisconnected();
          this.#inspections.setConnected(false);
          this.#restartDetector.markDisconnected();
          // Trigger a listing. Otherwise the outage would go unnoticed until the next resync.
          this.#notify();
        },
      },
      clock: options.clock,
      logger: options.logger,
      signal: this.#closing.signal,
    });
  }

  #watchNetwork(network: string, { clock, logger }: DockerRuntimeOptions) {
    const { signal } = this.#closing;
    return startController({
      reconcile: async () => {
        if (!this.#inspections.isConnected) return;
        this.isBridgeIsolated.set(await isNetworkIsolated(this.#engine, network, { signal }));
      },
      resyncMs: networkResyncMs,
      retryMaxMs: networkResyncMs,
      failureMessage: "cannot inspect the engine's network",
      clock,
      logger,
      signal,
    });
  }

  /** Converts errors from an engine that is shutting down to `engine_unreachable`. */
  async #detectShutdown<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
    try {
      return await work;
    } catch (error) {
      throw await this.#restartDetector.classifyError(error, { signal });
    }
  }

  #notifyOfDeferredEvents(): void {
    const started = [...this.#deferredEvents].filter((id) => !this.#addresses.isStarting(id));
    for (const id of started) this.#deferredEvents.delete(id);
    if (started.length > 0) this.#notify();
  }

  #notify(oomEvent?: OomEvent): void {
    for (const listener of [...this.#listeners]) listener(oomEvent);
  }
}

/** The API shows the mapping only in the data directory's name, such as `100000.100000`. */
function parseRemappedRoot(info: Readonly<Record<string, unknown>>): FileOwner | undefined {
  if (!String(info["SecurityOptions"]).includes("name=userns")) return undefined;
  const ids = /\/(\d+)\.(\d+)$/.exec(String(info["DockerRootDir"]));
  return ids === null ? undefined : { uid: Number(ids[1]), gid: Number(ids[2]) };
}

function toOciArchitecture(name: string): string {
  if (name === "x86_64") return "amd64";
  return name === "aarch64" ? "arm64" : name;
}
