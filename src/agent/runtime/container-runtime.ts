// The `ContainerRuntime` interface, which the Docker, process and in-memory runtimes implement.

import type { Abortable, ReadableCell, TaskId } from "../../lib/index.ts";
import type { FailureDetails } from "../../model/reasons/schemas.ts";
import type { RegistryLogin } from "../../model/spec/images/registry-login.ts";
import type { NodeDevices, TaskTemplate } from "../../model/spec/index.ts";
import type { ContainerFiles } from "./container-files.ts";
import type { ContainerPauses } from "./container-pauses.ts";
import type { ContainerSession, ExecRequest } from "./container-session.ts";
import type { ForeignContainers } from "./foreign-containers.ts";
import type { ImageStore, LocalImageInfo } from "./image-store.ts";
import type { PodRequest } from "./sandbox.ts";
import type { FileOwner } from "./user-remap.ts";
import type { VolumeStore } from "./volume-store.ts";

/** Describes a container to run. Its labels hold everything needed to adopt it later. */
export type ContainerRequest = {
  readonly taskId: TaskId;
  /** Unique on the node while the container exists, e.g. `default-web-3-k3j9x2ab`. */
  readonly name: string;
  readonly template: TaskTemplate;
  /** `skein.*` labels; see `container-labels.ts`. */
  readonly labels: Readonly<Record<string, string>>;
  /**
   * The id of a running container whose network namespace and ports this one shares. If absent, it
   * gets its own network.
   */
  readonly networkOf?: string;
  /** Set for a sandbox, and for the containers in one. */
  readonly pod?: PodRequest;
  /** Containers on this node, running or not, whose mounts it inherits. */
  readonly volumesFrom?: readonly { readonly containerId: string; readonly readOnly: boolean }[];
  /**
   * The id of an exited container of the same task. It is restarted with its writable layer and
   * logs, under this request's name and labels. If it is already running, only those are updated.
   * If it cannot be restarted, a new container is created. An engine's container is never reused
   * after a failed start or without its network: Docker 29 would run it with only loopback.
   */
  readonly reuseId?: string;
  /**
   * The owner key of its anonymous volumes, including those that the image declares. The next
   * container with the same owner inherits them. If absent, they are deleted with the container.
   */
  readonly volumeOwner?: string;
  /** The names of those volumes by target, if the cluster has a storage record for them. */
  readonly recordedVolumes?: Readonly<Record<string, string>>;
  /** Service discovery settings. Absent if this node runs no cluster resolver. */
  readonly discovery?: {
    /** The container's only name server. */
    readonly resolver: string;
    /**
     * The first search domain of a host-network container. It identifies the client to the
     * resolver.
     */
    readonly clientDomain: string;
    /** The fixed address of its task, for its interface and `SKEIN_TASK_ADDRESS`. */
    readonly address?: string | undefined;
  };
};

/** A container's current state in the engine. */
export type Container = {
  /** The id assigned by the engine. */
  readonly id: string;
  readonly taskId: TaskId;
  readonly labels: Readonly<Record<string, string>>;
  readonly state:
    | { readonly kind: "created" }
    | {
        readonly kind: "running";
        readonly startedAtMs: number;
        /** It was paused outside Skein. It keeps its resources but does not respond. */
        readonly isPaused?: true;
      }
    | {
        readonly kind: "exited";
        readonly exitCode: number;
        /** Set in a sandboxed pod. */
        readonly startedAtMs?: number;
        readonly finishedAtMs: number;
        readonly isOomKilled: boolean;
        /** It was killed so soon after starting that the engine could have missed an OOM event. */
        readonly isKilledEarly?: true;
        /** The engine's error message, such as that the command was not found. */
        readonly error: string;
        /** It exited because the engine or the host stopped, regardless of its exit code. */
        readonly isInterrupted?: boolean;
        /** Set by the agent, with `isInterrupted`: it stopped the container for a shutdown or a lease. */
        readonly isSuspended?: boolean;
        /** Set by the agent, where it matters: it exited with 0 after a signal from the engine. */
        readonly wasSignalled?: boolean;
      };
  /**
   * The result of the image's HEALTHCHECK. Absent if there is none or the container is not running.
   */
  readonly imageHealth?: {
    readonly status: "starting" | "healthy" | "unhealthy";
    /** The message of the last check if it failed, otherwise empty. */
    readonly message: string;
    readonly details?: FailureDetails;
    readonly output?: string;
    /**
     * The container is `unhealthy` after a check during a pause. See {@link
     * ContainerPauses.overlaps}.
     */
    readonly isInconclusive?: true;
  };
  /** The addresses at which the host reaches its exposed ports. Empty unless it is running. */
  readonly endpoints: readonly {
    readonly target: number;
    readonly address: string;
    readonly port: number;
  }[];
  readonly hostPorts: readonly {
    readonly target: number;
    readonly hostPort: number;
    readonly protocol: "tcp" | "udp";
    /** Set if the port is bound to one address and the target has several host ports. */
    readonly address?: string;
  }[];
  /** Its init process, if it is running and visible in the daemon's /proc. */
  readonly pid?: number;
  /** Set while it is running, unless it has no network or shares another container's. */
  readonly network?: {
    /** Absent if it uses the host's network. */
    readonly address?: string;
    /** The hostname generated by the engine. */
    readonly hostname?: string;
    /** Whether it uses the cluster's DNS resolver. */
    readonly hasNames?: true;
    /** Its programs see their task's address on the interface, in place of `address`. */
    readonly hasTaskAddress?: true;
    /** The ports declared by its template or image. A port without a protocol is in both lists. */
    readonly declared: { readonly tcp: readonly number[]; readonly udp: readonly number[] };
  };
  /** It is running, but not attached to the network that it asked for. Only a new one is. */
  readonly lacksNetwork?: true;
  /** It has anonymous volumes, which a successor can use only after it has stopped. */
  readonly holdsVolumes?: true;
};

export type RuntimeInfo = {
  readonly kind: "docker" | "process" | "memory";
  /** Starts with the engine's name if that differs from `kind`, as in `Podman 5.8.6`. */
  readonly version: string;
  /** The negotiated version of the engine's API. */
  readonly apiVersion?: string;
  /** With `userns-remap`: the host's ids for root in a container. */
  readonly remappedRoot?: FileOwner;
  readonly os: string;
  /** The OCI architecture name, such as `amd64` or `arm64`. */
  readonly arch: string;
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly equipment?: NodeDevices;
  /** Its kernel has no memory controller, so it discards the memory limits of containers. */
  readonly lacksMemoryLimits?: true;
  readonly directories?: EngineDirectories;
};

/** Where an engine keeps its files, as paths of its own host. */
export type EngineDirectories = {
  readonly containers: string;
  readonly images: string;
  readonly volumes: string;
};

/** The engine's defaults for containers that set no `dns`, `dns_search` or `dns_opt`. */
export type EngineDns = {
  readonly dnsServers?: readonly string[] | undefined;
  readonly dnsSearch?: readonly string[] | undefined;
  readonly dnsOptions?: readonly string[] | undefined;
};

/** Identifies a container that ran out of memory, with its labels at that time. */
export type OomEvent = Pick<Container, "id" | "taskId" | "labels">;

/** The progress of a pull. Sizes are those of the missing layers, as transferred. */
export type PullProgress = {
  readonly step: "pulling" | "unpacking";
  readonly bytes: number;
  readonly totalBytes: number;
  /** Whether some layer sizes are still unknown. */
  readonly isTotalOpen: boolean;
};

export type PullOptions = {
  readonly onProgress?: ((progress: PullProgress) => void) | undefined;
  /** Credentials for the image's registry. */
  readonly login?: RegistryLogin | undefined;
  readonly signal: AbortSignal;
};

export type PinImageOptions = PullOptions & {
  readonly isFresh?: boolean;
  /** The local image with this name, if the caller has just found it. That saves an inspection. */
  readonly localCopy?: Pick<LocalImageInfo, "id" | "digests" | "mediaType"> | undefined;
  /** Called if it remains unknown whether the registry has the image, as after a timeout. */
  readonly onLookupFailure?: (reason: string) => void;
  /** Called if the registry was asked and has the image. No platforms means that the engine names none. */
  readonly onServed?: (pinned: string, platforms: readonly string[]) => void;
};

/** The result of a registry login. `unknown` means that the registry could not be queried. */
export type LoginCheck = {
  readonly verdict: "accepted" | "refused" | "unknown";
  readonly reason: string;
};

/** A line of container output, without its line ending. */
export type ContainerLogLine = {
  readonly stream: "stdout" | "stderr";
  /** Wall clock, ms. */
  readonly timeMs: number;
  readonly text: string;
};

export type ContainerLogOptions = {
  readonly follow: boolean;
  /** The number of trailing lines to return. If absent, all are returned. */
  readonly tail?: number;
  /** Wall clock, ms. A runtime may leave out the lines outside this range, to save work. */
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  readonly signal: AbortSignal;
};

export type ContainerRunOptions = {
  /**
   * The container may be created, but is not started, before this resolves. May be called twice.
   */
  readonly mayStart?: () => Promise<unknown>;
  /** Called if the container has started without its task's address. Gets a sentence fragment. */
  readonly onAddressProblem?: (problem: string) => void;
  /** Gets each warning of the engine about a new container, possibly more than once. */
  readonly onEngineWarning?: (warning: string) => void;
  readonly signal: AbortSignal;
};

export type SandboxOptions = Abortable & {
  /** The address that the pod's servers can bind. Traffic to the sandbox is translated to it. */
  readonly address: string;
  /** The content of `/etc/hosts`. */
  readonly hosts: string;
};

/** `containerId` selects one of a pod's containers. */
export type AttachOptions = Abortable & { readonly containerId?: string };

export type StopOptions = Abortable & { readonly graceMs: number; readonly stopSignal?: string };

export type ExecResult = { readonly exitCode: number; readonly output: string };

export type RemoveOptions = {
  /** Removes the container only if it has exited or never started. */
  readonly onlyIfStopped?: boolean;
  /**
   * Keeps its anonymous volumes for the next container of this owner. See {@link ContainerRequest}.
   */
  readonly volumeOwner?: string;
  readonly signal: AbortSignal;
};

/** Must not reject. A log that has yielded a line by the time it resolves can be read to its end. */
export type RemovalHook = (container: Container) => Promise<void>;

/**
 * Runs containers on this host. A runtime sees only the containers that carry this node's label.
 * Every method can be retried after a crash: removing a missing container and stopping a stopped
 * one both succeed. Methods throw {@link RuntimeError}; after `engine_unreachable`, the outcome is
 * unknown.
 */
export interface ContainerRuntime extends AsyncDisposable {
  /** Absent without an engine. Changes when the engine restarts. */
  readonly dns?: ReadableCell<EngineDns>;
  /** Whether the engine drops traffic between containers. Absent without an engine. */
  readonly isBridgeIsolated?: ReadableCell<boolean>;
  /** Absent in runtimes without volumes. */
  readonly volumes?: VolumeStore;
  /** Absent without an engine. */
  readonly foreign?: ForeignContainers;
  /** Absent in runtimes whose containers have no separate filesystem. */
  readonly files?: ContainerFiles;
  /** Absent in runtimes without volumes. */
  readonly pauses?: ContainerPauses | undefined;
  info(options: Abortable): Promise<RuntimeInfo>;
  /** Lists all of this node's containers, running or not. */
  list(options: Abortable): Promise<readonly Container[]>;
  /**
   * Pulls the image unless it is already present. A download that receives no new bytes is
   * cancelled, whatever the engine keeps reporting. A failure that counts against the registry's
   * limit is a `RationedPullError`.
   */
  ensureImage(image: string, options: PullOptions): Promise<void>;
  /** Whether the engine had sent the container a signal shortly before its last exit. */
  wasSignalled?(
    containerId: string,
    options: Abortable & { readonly finishedAtMs: number },
  ): Promise<boolean>;
  /** Whether the engine pulls from this registry without verified TLS. */
  isInsecureRegistry?(registry: string, options: Abortable): Promise<boolean>;
  /** Verifies credentials against a registry. Absent in runtimes that pull no images. */
  checkLogin?(
    registry: string,
    options: { readonly login: RegistryLogin; readonly signal: AbortSignal },
  ): Promise<LoginCheck>;
  /**
   * Resolves an image name to a reference with a digest. Uses the local copy if there is one and
   * `isFresh` is not set, and otherwise asks the registry. Returns undefined if the image never
   * came from a registry. Absent in runtimes without digests.
   */
  pinImage?(image: string, options: PinImageOptions): Promise<string | undefined>;
  /** Absent in runtimes without images. */
  readonly images?: ImageStore;
  /**
   * Whether the container runs the image that the name currently refers to, or true if that is
   * unknown. For a host process: whether its executable is unchanged since it started.
   */
  usesCurrentImage?(containerId: string, image: string, options: Abortable): Promise<boolean>;
  /**
   * Creates and starts a container, and returns its id. On failure, a new container is removed and
   * a reused one is left as it was.
   */
  run(request: ContainerRequest, options: ContainerRunOptions): Promise<string>;
  /** Does nothing if it has succeeded before. Absent in runtimes without network namespaces. */
  configureSandbox?(sandbox: Container, options: SandboxOptions): Promise<void>;
  /**
   * Lists the names or pids of orphaned containers, left running by an earlier identity of this
   * host. Each is stopped when a task needs its resources. Absent in runtimes that cannot detect
   * them.
   */
  listOrphans?(options: Abortable): Promise<readonly string[]>;
  /** Sends the stop signal, waits for `graceMs`, then kills. */
  stop(containerId: string, options: StopOptions): Promise<void>;
  /**
   * Kills the container if it is running, and removes it with its anonymous volumes.
   * @throws RuntimeError `still_running` if `onlyIfStopped` is set and the container is running.
   */
  remove(containerId: string, options: RemoveOptions): Promise<void>;
  /** Makes `remove` wait for `hook` first. Absent in runtimes without logs. */
  setRemovalHook?(hook: RemovalHook): void;
  /**
   * Runs a health check command, and returns its exit code and up to 4 KiB of output. When aborted,
   * rejects with the signal's reason if the command was slow, or with `engine_unreachable` if the
   * engine was. The latter implies nothing about the container.
   */
  exec(containerId: string, argv: readonly string[], options: Abortable): Promise<ExecResult>;
  /** Starts an exec session. The command runs until it exits or the session is disposed. */
  openExec(
    containerId: string,
    request: ExecRequest,
    options: Abortable,
  ): Promise<ContainerSession>;
  /**
   * Attaches to the main process of a task's container. With `startsAttached`, the container need
   * not exist yet: its start waits for this call, which resolves when it starts.
   */
  attach(taskId: TaskId, options: AttachOptions): Promise<ContainerSession>;
  /**
   * Streams the container's logs until it exits, it is removed or the signal aborts. Fails with
   * `not_found` if its removal has already begun.
   */
  logs(containerId: string, options: ContainerLogOptions): AsyncIterable<ContainerLogLine>;
  /**
   * Calls `listener` on every engine event that may have changed a container, whatever its cause.
   * OOM events are passed as the argument; one kill may produce several. Returns a function that
   * unsubscribes.
   */
  subscribe(listener: (oomEvent?: OomEvent) => void): () => void;
}
