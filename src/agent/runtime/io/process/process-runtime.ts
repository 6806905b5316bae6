// The `ContainerRuntime` that runs tasks as plain Linux processes, for hosts without a container
// engine.

import { randomBytes } from "node:crypto";
import { readFile, rm } from "node:fs/promises";
import { availableParallelism, release, totalmem } from "node:os";
import { join, resolve } from "node:path";
import {
  type Abortable,
  type Clock,
  type Logger,
  type NodeId,
  Wakeup,
} from "../../../../lib/index.ts";
import { createDirectorySync } from "../../../../lib/io/atomic-file.ts";
import { findProgram } from "../../../../lib/io/find-program.ts";
import { formatSeconds } from "../../../../lib/units.ts";
import { containerLabels } from "../../container-labels.ts";
import type {
  Container,
  ContainerLogLine,
  ContainerLogOptions,
  ContainerRequest,
  ContainerRunOptions,
  ContainerRuntime,
  ExecResult,
  RemovalHook,
  RemoveOptions,
  RuntimeInfo,
  StopOptions,
} from "../../container-runtime.ts";
import type { ContainerSession, ExecRequest } from "../../container-session.ts";
import { RuntimeError, stillRunningError } from "../../errors.ts";
import { openLivenessSocket } from "../data-location.ts";
import {
  attachUnsupportedMessage,
  buildLaunchCommand,
  readImageChangedAtMs,
  resolveImage,
} from "./process-command.ts";
import { ProcessContainers } from "./process-containers.ts";
import { wrapInResolverNamespace } from "./process-dns.ts";
import { execOnHost } from "./process-exec.ts";
import type { ProcessMonitor } from "./process-monitor.ts";
import { ProcessOrphans } from "./process-orphans.ts";
import { type AssignedPorts, ProcessPortAllocator } from "./process-ports.ts";
import { prepareContainer } from "./process-prepare.ts";
import {
  listContainerIds,
  markRestartFailed,
  type ProcessRecord,
  readProcessRecord,
  recordFile,
  toProcessContainer,
} from "./process-record.ts";
import { openProcessExec } from "./process-session.ts";
import { spawnSupervisor } from "./process-supervisor.ts";

const startTimeoutMs = 10_000;
const killWaitMs = 10_000;

export type ProcessRuntimeOptions = {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  /** State is kept in `<dataDir>/containers/`. Only one runtime may use it at a time. */
  readonly dataDir: string;
  /** The address on which programs must listen. Default: 127.0.0.1. */
  readonly address?: string;
  /** The address on which host-mode ports are bound. Default: all addresses. */
  readonly hostAddress?: string;
  readonly logger: Logger;
  readonly clock: Clock;
};

/**
 * Opens the process runtime.
 *
 * `image` is a command on PATH, or the absolute path of an executable or of a directory that
 * contains `run` or `start`. `command` supplies the arguments, and `entrypoint` replaces the
 * executable. A program runs in a private directory, or in `workingDirectory`, which is relative to
 * the image's directory. For each exposed port it must listen on `SKEIN_ADDRESS` at
 * `SKEIN_PORT_<target>`. The first is also in `PORT`.
 *
 * Files, network, users, processes and memory are not isolated. Limits, reservations, capabilities,
 * hostname, init and a read-only root are not enforced. Mounts and other users are rejected. A
 * program that leaves its session cannot be stopped.
 *
 * Programs outlive the daemon, and the next daemon with the same ids adopts them. A service manager
 * must therefore kill only the daemon (systemd: `KillMode=process`).
 */
export async function openProcessRuntime(
  options: ProcessRuntimeOptions,
): Promise<ContainerRuntime> {
  const setsidPath = process.platform === "linux" ? findProgram("setsid") : undefined;
  if (setsidPath === undefined) {
    throw new RuntimeError(
      "engine_unreachable",
      "The process runtime needs Linux and the command setsid (package util-linux): install it, or run a container engine.",
    );
  }
  const containersFolder = resolve(options.dataDir, "containers");
  createDirectorySync(containersFolder);
  const bootId = (await readFile("/proc/sys/kernel/random/boot_id", "utf8")).trim();
  for (const id of await listContainerIds(containersFolder)) {
    // Clean up containers that the previous daemon left half-created or half-removed.
    const folder = join(containersFolder, id);
    if ((await readProcessRecord(folder)) === undefined) await rm(folder, { recursive: true });
  }
  const livenessSocket = await openLivenessSocket(options.nodeId);
  const runtime = new ProcessRuntime(options, {
    setsidPath,
    containersFolder,
    bootId,
    livenessSocket,
  });
  await runtime.list({ signal: new AbortController().signal });
  return runtime;
}

class ProcessRuntime implements ContainerRuntime {
  readonly #options: ProcessRuntimeOptions;
  readonly #setsidPath: string;
  readonly #ports: ProcessPortAllocator;
  readonly #verifiedMounts = new Set<string>();
  readonly #containers: ProcessContainers;
  readonly #orphans: ProcessOrphans;
  readonly #livenessSocket: Disposable;
  readonly #listeners = new Set<() => void>();
  #removalHook: RemovalHook | undefined;

  constructor(
    options: ProcessRuntimeOptions,
    setup: {
      readonly setsidPath: string;
      readonly containersFolder: string;
      readonly bootId: string;
      /** Shows other daemons that this node is running. */
      readonly livenessSocket: Disposable;
    },
  ) {
    const { nodeId, clusterId, clock, logger } = options;
    const { address = "127.0.0.1", hostAddress = "0.0.0.0" } = options;
    this.#options = options;
    this.#setsidPath = setup.setsidPath;
    this.#livenessSocket = setup.livenessSocket;
    this.#orphans = new ProcessOrphans({ clock, logger });
    this.#ports = new ProcessPortAllocator({ address, hostAddress });
    this.#containers = new ProcessContainers({
      folder: setup.containersFolder,
      bootId: setup.bootId,
      owner: { nodeId, clusterId },
      ports: this.#ports,
      clock,
      logger,
      onChange: () => {
        for (const listener of [...this.#listeners]) listener();
      },
    });
  }

  async info({ signal }: Abortable): Promise<RuntimeInfo> {
    signal.throwIfAborted();
    const constrained = process.constrainedMemory();
    return {
      kind: "process",
      version: release(),
      os: "linux",
      arch: process.arch === "x64" ? "amd64" : process.arch,
      cpuMillis: availableParallelism() * 1000,
      memoryBytes: constrained > 0 ? Math.min(constrained, totalmem()) : totalmem(),
    };
  }

  async list({ signal }: Abortable): Promise<readonly Container[]> {
    signal.throwIfAborted();
    await this.#containers.refresh();
    const { monitors } = this.#containers;
    const containers = await Promise.all(
      monitors.map(async (monitor) => toProcessContainer(await monitor.state(), monitor)),
    );
    return containers.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  }

  async usesCurrentImage(containerId: string, image: string): Promise<boolean> {
    const state = await this.#containers.find(containerId)?.check();
    return state?.kind !== "running" || (await readImageChangedAtMs(image)) <= state.startedAtMs;
  }

  async ensureImage(image: string, { signal }: Abortable): Promise<void> {
    signal.throwIfAborted();
    await resolveImage(image);
  }

  async run(request: ContainerRequest, options: ContainerRunOptions): Promise<string> {
    const { mayStart, signal } = options;
    await mayStart?.();
    signal.throwIfAborted();
    await this.#orphans.stopConflicting(request, { signal });
    const existing =
      request.reuseId === undefined ? undefined : this.#containers.find(request.reuseId);
    if (existing !== undefined) return await this.#restart(request, existing, options);
    this.#assertNameFree(request.name);
    const id = randomBytes(8).toString("hex");
    try {
      const record = await this.#prepare(request, id);
      await mayStart?.();
      signal.throwIfAborted();
      await this.#start(this.#containers.adopt(record), signal); // Adopt it first, so that no event is missed.
      return id;
    } catch (error) {
      await this.#discard(id);
      throw error;
    }
  }

  async #restart(
    request: ContainerRequest,
    existing: ProcessMonitor,
    { mayStart, signal }: ContainerRunOptions,
  ): Promise<string> {
    const { id } = existing.record;
    if ((await existing.check()).kind === "running") {
      const { name, labels } = request;
      await this.#containers.relabel(existing, {
        name,
        labels: { ...existing.record.labels, ...labels },
      });
      return id;
    }
    await existing.preventStart();
    try {
      const monitor = await this.#containers.prepareRestart(id, () => this.#prepare(request, id));
      await mayStart?.();
      await this.#start(monitor, signal);
      return id;
    } catch (error) {
      await this.#containers.find(id)?.preventStart();
      await markRestartFailed(existing.folder);
      await this.#containers.find(id)?.check();
      throw error;
    }
  }

  async #prepare(request: ContainerRequest, id: string): Promise<ProcessRecord> {
    const { nodeId, clusterId, logger } = this.#options;
    const { bootId, folder } = this.#containers;
    const sharedPorts = await this.#sharedPorts(request);
    const setup = { id, folder: join(folder, id), bootId, nodeId, clusterId, logger };
    return await prepareContainer(request, {
      ...setup,
      ports: this.#ports,
      verifiedMounts: this.#verifiedMounts,
      sharedPorts,
    });
  }

  async #start(monitor: ProcessMonitor, signal: AbortSignal): Promise<void> {
    const { record, folder } = monitor;
    const { workingDirectory } = record;
    const launch = buildLaunchCommand(record, join(folder, recordFile));
    const service = record.labels[containerLabels.service] ?? "";
    const options = { setsidPath: this.#setsidPath, folder, service, workingDirectory };
    await spawnSupervisor({ ...options, ...launch, wrapper: record.names?.create ?? [] });
    if (await monitor.waitForStart({ atMostMs: startTimeoutMs, signal })) return;
    throw new RuntimeError(
      "engine_failed",
      `The container ${record.name} did not start within ${formatSeconds(startTimeoutMs)}. Check the host's load and free disk space.`,
    );
  }

  async listOrphans(): Promise<readonly string[]> {
    const found = await this.#orphans.find();
    return found.map(({ program }) => String(program.processId));
  }

  async stop(containerId: string, options: StopOptions): Promise<void> {
    const { graceMs, signal } = options;
    signal.throwIfAborted();
    const monitor = this.#containers.find(containerId);
    if (monitor === undefined || (await monitor.check()).kind !== "running") return;
    const stopSignal = options.stopSignal ?? monitor.record.stopSignal ?? "SIGTERM";
    await monitor.signal(signalName(stopSignal));
    if (await monitor.waitForExit({ atMostMs: graceMs, signal })) return;
    await this.#kill(monitor, { signal });
  }

  async remove(
    containerId: string,
    { onlyIfStopped = false, signal }: RemoveOptions,
  ): Promise<void> {
    signal.throwIfAborted();
    const monitor = this.#containers.find(containerId);
    if (monitor === undefined) return;
    if ((await monitor.check()).kind !== "running") await monitor.preventStart();
    else if (onlyIfStopped) throw stillRunningError(containerId);
    else await this.#kill(monitor, { signal });
    await this.#removalHook?.(toProcessContainer(await monitor.state(), monitor));
    await this.#containers.remove(containerId);
  }

  setRemovalHook(hook: RemovalHook): void {
    this.#removalHook = hook;
  }

  async exec(
    containerId: string,
    argv: readonly string[],
    { signal }: Abortable,
  ): Promise<ExecResult> {
    const monitor = await this.#requireRunning(containerId);
    const wrapped = await wrapInResolverNamespace(monitor, argv);
    return await execOnHost(wrapped, monitor.record, { signal });
  }

  async openExec(
    containerId: string,
    request: ExecRequest,
    { signal }: Abortable,
  ): Promise<ContainerSession> {
    const monitor = await this.#requireRunning(containerId);
    const argv = await wrapInResolverNamespace(monitor, request.argv, request.workingDirectory);
    const { record, endSignal } = monitor;
    return await openProcessExec({ ...request, argv }, record, { signal, endSignal });
  }

  attach(): Promise<never> {
    return Promise.reject(new RuntimeError("invalid_request", attachUnsupportedMessage));
  }

  async *logs(containerId: string, options: ContainerLogOptions): AsyncGenerator<ContainerLogLine> {
    const monitor = this.#require(containerId);
    const signal = AbortSignal.any([options.signal, this.#containers.closingSignal]);
    yield* monitor.log.read({ ...options, signal }, () => new Wakeup());
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listeners.clear();
    this.#livenessSocket[Symbol.dispose]();
    await this.#containers[Symbol.asyncDispose]();
  }

  #assertNameFree(name: string): void {
    const owner = this.#containers.monitors.find(({ record }) => record.name === name);
    if (owner === undefined) return;
    throw new RuntimeError(
      "invalid_request",
      `The name ${name} is already in use by container ${owner.record.id}. If this persists, restart the service.`,
    );
  }

  /**
   * All programs use the host's network, so sharing a network only means sharing port assignments.
   */
  async #sharedPorts({ name, networkOf }: ContainerRequest): Promise<AssignedPorts | undefined> {
    if (networkOf === undefined) return undefined;
    const owner = this.#containers.find(networkOf);
    if (owner !== undefined && (await owner.check()).kind === "running") return owner.record;
    throw new RuntimeError(
      "invalid_request",
      `The container ${name} cannot share the network of ${networkOf}, which is not running. Check the logs of the pod's main container.`,
    );
  }

  /** Cleans up after a failed start. Ignores errors, so that the original one is reported. */
  async #discard(containerId: string): Promise<void> {
    const signal = this.#containers.closingSignal;
    await this.remove(containerId, { signal }).catch(() => undefined);
    await this.#containers.remove(containerId).catch(() => undefined);
  }

  async #kill(monitor: ProcessMonitor, { signal }: Abortable): Promise<void> {
    await monitor.signal("SIGKILL");
    if (await monitor.waitForExit({ atMostMs: killWaitMs, signal })) return;
    throw new RuntimeError(
      "engine_failed",
      `The container ${monitor.record.id} is still running ${formatSeconds(killWaitMs)} after SIGKILL. Check its host for a hung disk or network mount.`,
    );
  }

  async #requireRunning(containerId: string): Promise<ProcessMonitor> {
    const monitor = this.#require(containerId);
    if ((await monitor.check()).kind === "running") return monitor;
    throw new RuntimeError(
      "invalid_request",
      `The container ${containerId} is not running. Check its task with: skein ps`,
    );
  }

  #require(containerId: string): ProcessMonitor {
    const monitor = this.#containers.find(containerId);
    if (monitor !== undefined) return monitor;
    throw new RuntimeError(
      "not_found",
      `Container ${containerId} not found on this node. It may have been replaced; list the current tasks with: skein ps`,
    );
  }
}

/** Compose allows `TERM` for `SIGTERM`. */
function signalName(name: string): string {
  return name.startsWith("SIG") ? name : `SIG${name}`;
}
