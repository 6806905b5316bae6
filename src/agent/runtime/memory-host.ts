// A simulated container host with fault injection, for tests and the simulator.

import type { Clock, Wakeup } from "../../lib/index.ts";
import type {
  Container,
  ContainerLogLine,
  ContainerRequest,
  ExecResult,
  RuntimeInfo,
} from "./container-runtime.ts";
import type { ExecRequest } from "./container-session.ts";
import { RuntimeError } from "./errors.ts";
import { type MemoryCommand, MemorySession } from "./memory-session.ts";
import { isSandbox } from "./sandbox.ts";

/** Log lines kept per container. */
const maxLogLines = 10_000;

/** The API available to a simulated container process. See {@link MemoryHostOptions.program}. */
export type MemoryProcess = {
  readonly containerId: string;
  readonly request: ContainerRequest;
  print(stream: ContainerLogLine["stream"], text: string): void;
  exit(exitCode: number): void;
  /** Without a handler, a signal exits the container with 143. SIGKILL cannot be handled. */
  onSignal(handler: (signal: string) => void): void;
};

type ExitedState = Extract<Container["state"], { readonly kind: "exited" }>;

export type MemoryHostOptions = {
  readonly clock: Clock;
  readonly info?: Partial<RuntimeInfo>;
  /** The time from creation to running. Default: 0. */
  readonly startDelayMs?: number | ((request: ContainerRequest) => number);
  /** Endpoints and dynamic host ports are allocated upwards from this port. */
  readonly firstPort?: number;
  /** Simulates the container's process. By default, it runs until it is stopped. */
  readonly program?: (running: MemoryProcess) => void;
  /** Simulates health check commands. Default: exit code 0. */
  readonly exec?: (request: ContainerRequest, argv: readonly string[]) => ExecResult;
  /** Simulates exec sessions. By default, the command echoes its input until that ends. */
  readonly command?: (command: MemoryCommand) => void;
};

export type MemoryContainer = {
  readonly id: string;
  readonly address: string;
  request: ContainerRequest;
  readonly lines: ContainerLogLine[];
  /** The number of old lines dropped from `lines`. */
  droppedLines: number;
  readonly waiters: Set<Wakeup>;
  readonly sessions: Set<MemorySession>;
  state: Container["state"];
  imageHealth?: NonNullable<Container["imageHealth"]>;
  endpoints: Container["endpoints"];
  hostPorts: Container["hostPorts"];
  onSignal: ((signal: string) => void) | undefined;
  /** Set by {@link MemoryHost.disconnect}. It lasts through restarts. */
  lacksNetwork?: true;
  hasFailedStart?: true;
};

const defaultInfo: RuntimeInfo = {
  kind: "memory",
  version: "1",
  os: "linux",
  arch: "amd64",
  cpuMillis: 4_000,
  memoryBytes: 8 * 2 ** 30,
};

/**
 * Holds the simulated containers. They outlive the runtimes opened on this host, as real containers
 * outlive the daemon.
 */
export class MemoryHost {
  readonly clock: Clock;
  readonly info: RuntimeInfo;
  /** Images that cannot be pulled. */
  readonly missingImages = new Set<string>();
  /** Host ports in use by other processes. */
  readonly takenPorts = new Set<number>();
  /** While false, every call fails with `engine_unreachable`. Containers keep running. */
  isReachable = true;
  readonly #options: MemoryHostOptions;
  readonly #containers = new Map<string, MemoryContainer>();
  readonly #listeners = new Set<() => void>();
  #created = 0;
  #nextPort: number;

  constructor(options: MemoryHostOptions) {
    this.clock = options.clock;
    this.info = { ...defaultInfo, ...options.info };
    this.#options = options;
    this.#nextPort = options.firstPort ?? 20_000;
  }

  get containers(): readonly MemoryContainer[] {
    return [...this.#containers.values()];
  }

  find(containerId: string): MemoryContainer | undefined {
    return this.#containers.get(containerId);
  }

  /** Makes the container exit on its own. */
  crash(
    containerId: string,
    exitCode: number,
    flags: Partial<Pick<ExitedState, "isOomKilled" | "isInterrupted" | "wasSignalled">> = {},
  ): void {
    const container = this.#require(containerId);
    if (container.state.kind !== "running") return;
    this.#terminate(container, exitCode, flags);
    this.#notify(container);
  }

  /** Sets the result of the image's health check. */
  setImageHealth(containerId: string, health: NonNullable<Container["imageHealth"]>): void {
    const container = this.#require(containerId);
    container.imageHealth = health;
    this.#notify(container);
  }

  /** Simulates `docker pause` or `docker unpause`. */
  pause(containerId: string, isPaused = true): void {
    const container = this.#require(containerId);
    if (container.state.kind !== "running") return;
    const { startedAtMs } = container.state;
    container.state = { kind: "running", startedAtMs, ...(isPaused ? { isPaused } : {}) };
    this.#notify(container);
  }

  /** Simulates `docker network disconnect`. */
  disconnect(containerId: string): void {
    const container = this.#require(containerId);
    container.lacksNetwork = true;
    container.endpoints = [];
    container.hostPorts = [];
    this.#notify(container);
  }

  /**
   * Interrupts all containers without removing them. Simulates a power loss or, with exit code 0,
   * an engine shutdown.
   */
  reboot({ exitCode = 255 }: { readonly exitCode?: number } = {}): void {
    for (const { id } of this.containers) this.crash(id, exitCode, { isInterrupted: true });
  }

  print(containerId: string, stream: ContainerLogLine["stream"], text: string): void {
    const container = this.#require(containerId);
    container.lines.push({ stream, timeMs: this.clock.now(), text });
    if (container.lines.length > maxLogLines) {
      container.lines.shift();
      container.droppedLines += 1;
    }
    for (const wakeup of container.waiters) wakeup.wake();
  }

  /** Simulates `docker rm --force`. */
  remove(containerId: string): void {
    const container = this.#containers.get(containerId);
    if (container === undefined) return;
    this.#terminate(container, 137);
    this.#containers.delete(containerId);
    this.#notify(container);
  }

  /** Creates a container, which {@link start} then runs. */
  create(request: ContainerRequest): MemoryContainer {
    if (this.missingImages.has(request.template.image))
      throw missingImageError(request.template.image);
    if (this.containers.some((container) => container.request.name === request.name)) {
      throw new RuntimeError(
        "invalid_request",
        `The container name ${request.name} is already in use.`,
      );
    }
    this.#checkDependencies(request);
    this.#created += 1;
    const container: MemoryContainer = {
      id: `memory-${this.#created.toString().padStart(6, "0")}`,
      address: `172.17.${(this.#created >> 8) & 255}.${this.#created & 255}`,
      request,
      lines: [],
      droppedLines: 0,
      waiters: new Set(),
      sessions: new Set(),
      state: { kind: "created" },
      endpoints: [],
      hostPorts: [],
      onSignal: undefined,
    };
    this.#containers.set(container.id, container);
    this.#notify(container);
    return container;
  }

  /** Prepares an exited container to be restarted with a new request. */
  prepareRestart(container: MemoryContainer, request: ContainerRequest): void {
    this.#checkDependencies(request);
    container.request = request;
    container.onSignal = undefined;
    // Reinsert it, to keep the map in start order.
    this.#containers.delete(container.id);
    this.#containers.set(container.id, container);
  }

  startDelayMs(request: ContainerRequest): number {
    const { startDelayMs = 0 } = this.#options;
    return typeof startDelayMs === "number" ? startDelayMs : startDelayMs(request);
  }

  start(container: MemoryContainer): void {
    const { id, request } = container;
    this.#require(id); // It may have been removed during the start delay.
    // Ports belong to the container that owns the network.
    if (request.networkOf === undefined) {
      container.hostPorts = this.#bindHostPorts(request);
      container.endpoints = request.template.exposedPorts.map((target) => {
        this.#nextPort += 1;
        return { target, address: "127.0.0.1", port: this.#nextPort };
      });
    }
    container.state = { kind: "running", startedAtMs: this.clock.now() };
    this.#notify(container);
    if (isSandbox(request)) return;
    this.#options.program?.({
      containerId: id,
      request,
      print: (stream, text) => this.print(id, stream, text),
      exit: (exitCode) => this.crash(id, exitCode),
      onSignal: (handler) => {
        container.onSignal = handler;
      },
    });
  }

  signal(container: MemoryContainer, signal: string): void {
    if (signal === "SIGKILL") this.crash(container.id, 137);
    else if (container.onSignal === undefined) this.crash(container.id, 143);
    else container.onSignal(signal);
  }

  exec(container: MemoryContainer, argv: readonly string[]): ExecResult {
    return this.#options.exec?.(container.request, argv) ?? { exitCode: 0, output: "" };
  }

  openExec(container: MemoryContainer, request: ExecRequest, signal: AbortSignal): MemorySession {
    const session = new MemorySession(request, this.#options.command ?? echoInput, signal);
    container.sessions.add(session);
    return session;
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  #terminate(
    container: MemoryContainer,
    exitCode: number,
    flags: Partial<Pick<ExitedState, "isOomKilled" | "isInterrupted" | "wasSignalled">> = {},
  ): void {
    if (container.state.kind === "exited") return;
    const finishedAtMs = this.clock.now();
    const ended = { exitCode, finishedAtMs, isOomKilled: false, error: "", ...flags };
    const { request, state } = container;
    const start = request.pod && state.kind === "running" && { startedAtMs: state.startedAtMs };
    container.state = { kind: "exited", ...start, ...ended };
    delete container.imageHealth;
    container.endpoints = [];
    container.hostPorts = [];
    for (const each of container.sessions) each.endWithContainer();
    container.sessions.clear();
  }

  #bindHostPorts({ template, name }: ContainerRequest): Container["hostPorts"] {
    const taken = new Set(
      this.containers.flatMap(({ hostPorts }) => hostPorts.map(({ hostPort }) => hostPort)),
    );
    return template.hostPorts.map(({ target, published, protocol }) => {
      if (published === undefined) {
        this.#nextPort += 1;
        return { target, hostPort: this.#nextPort, protocol };
      }
      if (taken.has(published) || this.takenPorts.has(published)) {
        throw new RuntimeError(
          "port_in_use",
          `The port ${published} of this machine is taken, so the container ${name} cannot start.`,
          { reason: "port_in_use", details: { ports: [published] } },
        );
      }
      return { target, hostPort: published, protocol };
    });
  }

  /** Checks the containers whose network or mounts the request shares. */
  #checkDependencies({ name, networkOf, volumesFrom = [] }: ContainerRequest): void {
    if (networkOf !== undefined && this.find(networkOf)?.state.kind !== "running") {
      const message = `The container ${name} cannot share the network of ${networkOf}, which is not running.`;
      throw new RuntimeError("invalid_request", message);
    }
    const missing = volumesFrom.find(({ containerId }) => this.find(containerId) === undefined);
    if (missing === undefined) return;
    const message = `The container ${name} cannot inherit the mounts of ${missing.containerId}, which does not exist.`;
    throw new RuntimeError("invalid_request", message);
  }

  #require(containerId: string): MemoryContainer {
    const container = this.#containers.get(containerId);
    if (container !== undefined) return container;
    throw new RuntimeError("not_found", `Container ${containerId} not found on this node.`);
  }

  #notify(container: MemoryContainer): void {
    for (const wakeup of container.waiters) wakeup.wake();
    for (const listener of [...this.#listeners]) listener();
  }
}

function echoInput({ print, exit, onInput, onInputEnd }: MemoryCommand): void {
  onInput((text) => print("stdout", text));
  onInputEnd(() => exit(0));
}

export function missingImageError(image: string): RuntimeError {
  return new RuntimeError(
    "image_not_found",
    `The image ${image} is not on this machine and cannot be pulled.`,
    { reason: "image_unavailable", details: { image } },
  );
}
