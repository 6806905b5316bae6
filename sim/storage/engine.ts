// The container engine of the storage simulation.

import { RuntimeError } from "../../src/agent/runtime/errors.ts";
import {
  type ContainerRequest,
  type ContainerRuntime,
  containerLabels,
  MemoryHost,
  type MemoryProcess,
  MemoryRuntime,
  type VolumeStore,
} from "../../src/agent/runtime/index.ts";
import { isSandbox } from "../../src/agent/runtime/sandbox.ts";
import { anonymousLabel, type Reinstatement } from "../../src/agent/runtime/volume-store.ts";
import { type Abortable, nodeId } from "../../src/lib/index.ts";
import { Semaphore } from "../../src/lib/semaphore.ts";
import { isSharedVolume, type MountSpec } from "../../src/model/spec/index.ts";
import { never, type SimProcess } from "../gossip/process.ts";
import { packWrites, unpackWrites } from "./archive.ts";
import type { StorageContext } from "./context.ts";
import { type Directory, Disk } from "./disk.ts";

/** One mount of one run of a container. */
export type Attachment = {
  readonly host: string;
  readonly containerId: string;
  readonly request: ContainerRequest;
  readonly mount: MountSpec;
  readonly directory: Directory;
  readonly startedAtMs: number;
};

export type EngineObserver = {
  /** Called before the container's first write. */
  onMounted(attachment: Attachment): void;
  onWrite?(attachments: readonly Attachment[]): void;
  /** Called before Skein deletes a volume. */
  onDelete(directory: Directory): void;
  /** Called after the container's first write. It may end the container, and handle its signals. */
  onStarted?(host: string, process: MemoryProcess): void;
  /** The result of a health check. By default it passes. */
  passesHealthCheck?(request: ContainerRequest): boolean;
};

type Options = {
  readonly host: string;
  readonly fileServer: Disk;
  readonly observer: EngineObserver;
  /** The containers of another simulated engine, which must start them with `runProgram`. */
  readonly backend?: MemoryHost;
};

/** A container engine whose containers write to their mounts when they start and when they stop. */
export class StorageEngine {
  readonly disk: Disk;
  readonly backend: MemoryHost;
  /** For paths outside `disk`, such as those in pools. */
  hasOtherPath: (path: string) => boolean = () => false;
  copyOtherPath: (from: string, to: string) => void = () => undefined;
  readonly #context: StorageContext;
  readonly #options: Options;
  readonly #attachments = new Map<string, readonly Attachment[]>();

  constructor(context: StorageContext, options: Options) {
    this.#context = context;
    this.#options = options;
    this.disk = new Disk(context, options.host);
    this.backend =
      options.backend ??
      new MemoryHost({
        clock: context.newProcess(nodeId(options.host)).clock,
        startDelayMs: () => context.pickOne([0, 0, 300]),
        program: (process) => {
          this.runProgram(process);
          options.observer.onStarted?.(options.host, process);
        },
        exec: (request) => {
          const isHealthy = options.observer.passesHealthCheck?.(request) ?? true;
          return { exitCode: isHealthy ? 0 : 1, output: "" };
        },
      });
  }

  /** The mounts of running containers. A sandbox only holds its volumes. */
  get running(): readonly Attachment[] {
    return this.#all().filter(
      ({ containerId, request }) => this.#isRunning(containerId) && !isSandbox(request),
    );
  }

  /** Like `docker rm -f` of its containers, followed by `docker volume rm` or `rm -r`. */
  deleteByHand(directory: Directory): void {
    for (const each of this.#all()) {
      if (each.directory === directory) this.backend.remove(each.containerId);
    }
    this.disk.delete(directory);
  }

  connect(
    daemon: SimProcess,
    clusterId: string,
  ): ContainerRuntime & { readonly volumes: VolumeStore } {
    const runtime = new MemoryRuntime({ host: this.backend, nodeId: daemon.id, clusterId });
    return Object.assign(runtime, { volumes: this.volumeStore(daemon, clusterId) });
  }

  #all(): readonly Attachment[] {
    return this.backend.containers.flatMap(({ id }) => this.#attachments.get(id) ?? []);
  }

  #isRunning(containerId: string): boolean {
    return this.backend.find(containerId)?.state.kind === "running";
  }

  runProgram({ containerId, request, onSignal, exit }: MemoryProcess): void {
    const context = this.#context;
    const { host, observer } = this.#options;
    this.#attachments.delete(containerId);
    const recorded = Object.values(request.recordedVolumes ?? {});
    if (this.running.some(({ directory }) => recorded.includes(directory.source))) {
      exit(128);
      throw new RuntimeError("invalid_request", "Another container uses its anonymous volume.");
    }
    const attachments = request.template.mounts.map((mount) => {
      const directory = this.#resolve(request, mount);
      return { host, containerId, request, mount, directory, startedAtMs: context.now };
    });
    if (!isSandbox(request)) for (const each of attachments) observer.onMounted(each);
    this.#attachments.set(containerId, attachments);
    const write = () => {
      for (const { mount, directory } of attachments) {
        if (!mount.readOnly) directory.writes.add(context.serial());
      }
      observer.onWrite?.(attachments);
    };
    write();
    context.count("containers started");
    onSignal(() =>
      context.after(context.pickOne([1, 500, 4_000]), () => {
        if (!this.#isRunning(containerId) || this.#attachments.get(containerId) !== attachments)
          return;
        context.trace.line(() => `${host} stops ${request.name}`);
        write();
        exit(0);
      }),
    );
  }

  #resolve(
    { recordedVolumes, volumeOwner, labels }: ContainerRequest,
    mount: MountSpec,
  ): Directory {
    if (mount.source !== undefined) {
      return (isSharedVolume(mount) ? this.#options.fileServer : this.disk).ensure(mount.source);
    }
    const recorded = recordedVolumes?.[mount.target];
    const own = recorded ?? `${volumeOwner?.replace("/", "-")}-${labels[containerLabels.nodeId]}`;
    // As in the Docker runtime, a container gets a new volume while an unrecorded one is in use.
    const isTaken = this.running.some(({ directory }) => directory.source === own);
    return this.disk.ensure(isTaken ? `scratch${this.#context.serial()}` : own, {
      labels: { ...labels, [anonymousLabel]: "" },
    });
  }

  volumeStore(daemon: SimProcess, clusterId: string): VolumeStore {
    const { disk } = this;
    const context = this.#context;
    /** Some calls are slow, and those of a daemon that has crashed never arrive. */
    const call = async <Result>({ signal }: Abortable, run: () => Result) => {
      if (context.chance(0.1)) await daemon.clock.sleep(context.pickOne([5, 200]), { signal });
      signal.throwIfAborted();
      return daemon.isUp ? run() : await never();
    };
    const changes = new Semaphore(1);
    const inOrder = async (options: Abortable, run: () => void) => {
      using _turn = await changes.acquire(options);
      await call(options, run);
    };
    const existing = (name: string) => {
      const directory = disk.find(name);
      if (directory?.volume !== undefined) return { ...directory, volume: directory.volume };
      throw new RuntimeError("not_found", `There is no volume ${name}.`);
    };
    return {
      list: (options) =>
        call(options, () => disk.directories.flatMap(({ volume }) => volume ?? [])),
      find: (name, options) => call(options, () => disk.find(name)?.volume),
      size: (name, options) => call(options, () => disk.find(name)?.writes.size),
      keep: async () => undefined,
      hasPath: (path, options) => call(options, () => disk.find(path) !== undefined),
      // Placeholders only affect containers that are not Skein's, of which there are none here.
      superseded: {
        mark: ({ name }, options) => inOrder(options, () => this.#supersede(name)),
        removePlaceholders: async () => undefined,
        checkReinstatement: async () => undefined,
        reinstate: (name, source, options) => inOrder(options, () => this.#reinstate(name, source)),
      },
      makePath: (path, options) => call(options, () => void disk.ensure(path)),
      users: (options) => call(options, () => this.#users()),
      probe: (source, options) => call(options, () => this.probe(source)),
      create: ({ name, driver = "local", options = {}, labels, isForeign }, abortable) =>
        call(abortable, () => {
          const owner = !isForeign && { [containerLabels.clusterId]: clusterId };
          disk.ensure(name, { driver, options, labels: { ...labels, ...owner } });
          return existing(name).volume;
        }),
      remove: (name, options) => call(options, () => this.#remove(name)),
      async *read(name, options) {
        yield await call(options, () => packWrites(existing(name).writes));
      },
      write: async (name, archive, options) => {
        for await (const write of unpackWrites(archive)) {
          await daemon.clock.sleep(100, options);
          existing(name).writes.add(write);
        }
      },
    };
  }

  #supersede(name: string): void {
    const volume = this.disk.find(name)?.volume;
    if (volume) Object.assign(volume, { isSuperseded: true, reinstatedBy: undefined });
  }

  #reinstate(name: string, { id, directory }: Reinstatement): void {
    const { volume, writes } = this.disk.ensure(name);
    if (volume === undefined || volume.reinstatedBy === id) return;
    this.copyOtherPath(directory, volume.mountpoint);
    writes.add(this.#context.serial());
    Object.assign(volume, { isSuperseded: undefined, reinstatedBy: id });
  }

  #users() {
    return this.#all()
      .filter(({ mount }) => mount.kind === "volume")
      .map(({ containerId, request: { name, labels }, mount: { target }, directory }) => {
        const isRunning = this.#isRunning(containerId);
        return {
          volume: directory.source,
          containerId,
          name,
          labels,
          target,
          isRunning,
          isOwn: true,
        };
      });
  }

  probe(source: string) {
    const directory = this.disk.find(source);
    if (directory === undefined) return this.hasOtherPath(source) ? {} : undefined;
    if (directory.volume?.options["type"] === "nfs") return {};
    const { inode, host, writes } = directory;
    const state = { identity: String(inode), shareId: `${host}:${inode}` };
    return writes.size === 0 ? { ...state, isEmpty: true as const } : state;
  }

  #remove(name: string): void {
    const directory = this.disk.find(name);
    if (directory === undefined) return;
    // A container holds its volumes from its creation.
    const isCreating = this.backend.containers.some(({ request }) =>
      request.template.mounts.some(
        ({ source, target }) => (source ?? request.recordedVolumes?.[target]) === name,
      ),
    );
    if (isCreating || this.#users().some(({ volume }) => volume === name)) {
      throw new RuntimeError("invalid_request", `The volume ${name} is in use.`);
    }
    this.#options.observer.onDelete(directory);
    this.disk.delete(directory);
  }
}
