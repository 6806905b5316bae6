// An in-memory `ContainerRuntime` for tests and the simulator.

import { type Abortable, type NodeId, Wakeup } from "../../lib/index.ts";
import { containerLabels, mergeContainerLabels } from "./container-labels.ts";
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
} from "./container-runtime.ts";
import type { ContainerSession, ExecRequest } from "./container-session.ts";
import { RuntimeError, stillRunningError } from "./errors.ts";
import { type MemoryContainer, type MemoryHost, missingImageError } from "./memory-host.ts";

/** The fallback polling interval. Every change also wakes the waiter. */
const resyncMs = 60_000;

export type MemoryRuntimeOptions = {
  readonly host: MemoryHost;
  readonly nodeId: NodeId;
  readonly clusterId: string;
};

/** Runs simulated containers on a {@link MemoryHost}. */
export class MemoryRuntime implements ContainerRuntime {
  readonly #host: MemoryHost;
  readonly #owner: Readonly<Record<string, string>>;
  readonly #subscriptions = new Set<() => void>();
  #isClosed = false;
  #removalHook: RemovalHook | undefined;

  constructor({ host, nodeId, clusterId }: MemoryRuntimeOptions) {
    this.#host = host;
    this.#owner = { [containerLabels.nodeId]: nodeId, [containerLabels.clusterId]: clusterId };
  }

  async info({ signal }: Abortable): Promise<RuntimeInfo> {
    this.#assertReachable(signal);
    return this.#host.info;
  }

  async list({ signal }: Abortable): Promise<readonly Container[]> {
    this.#assertReachable(signal);
    return this.#host.containers.filter((each) => this.#isOwned(each)).map(toContainer);
  }

  async ensureImage(image: string, { signal }: Abortable): Promise<void> {
    this.#assertReachable(signal);
    if (this.#host.missingImages.has(image)) throw missingImageError(image);
  }

  async run(request: ContainerRequest, { mayStart, signal }: ContainerRunOptions): Promise<string> {
    if (mayStart !== undefined) await mayStart();
    this.#assertReachable(signal);
    const labels = mergeContainerLabels(request.template.labels, {
      ...request.labels,
      ...this.#owner,
    });
    const existing = request.reuseId === undefined ? undefined : this.#find(request.reuseId);
    const labelled = { ...request, labels };
    if (existing?.state.kind === "running") {
      existing.request = labelled;
      return existing.id;
    }
    const reused = existing?.hasFailedStart || existing?.lacksNetwork ? undefined : existing;
    if (reused !== undefined) this.#host.prepareRestart(reused, labelled);
    const container = reused ?? this.#host.create(labelled);
    try {
      const delayMs = this.#host.startDelayMs(request);
      if (delayMs > 0) await this.#host.clock.sleep(delayMs, { signal });
      this.#assertReachable(signal);
      this.#host.start(container);
      return container.id;
    } catch (error) {
      if (reused === undefined) this.#host.remove(container.id);
      else reused.hasFailedStart = true;
      throw error;
    }
  }

  async stop(containerId: string, options: StopOptions): Promise<void> {
    const { signal, graceMs } = options;
    this.#assertReachable(signal);
    const container = this.#find(containerId);
    if (container?.state.kind !== "running") return;
    this.#host.signal(
      container,
      options.stopSignal ?? container.request.template.stopSignal ?? "SIGTERM",
    );
    const { clock } = this.#host;
    const deadline = clock.monotonic() + graceMs;
    await this.#watch(container, async (wakeup) => {
      while (container.state.kind === "running" && clock.monotonic() < deadline) {
        wakeup.reset();
        await wakeup.wait(clock, { atMostMs: deadline - clock.monotonic(), signal });
        signal.throwIfAborted();
      }
    });
    if (container.state.kind === "running") this.#host.signal(container, "SIGKILL");
  }

  async remove(
    containerId: string,
    { onlyIfStopped = false, signal }: RemoveOptions,
  ): Promise<void> {
    this.#assertReachable(signal);
    const container = this.#find(containerId);
    if (onlyIfStopped && container?.state.kind === "running") throw stillRunningError(containerId);
    if (container === undefined) return;
    if (this.#removalHook !== undefined) await this.#removalHook(toContainer(container));
    this.#host.remove(containerId);
  }

  setRemovalHook(hook: RemovalHook): void {
    this.#removalHook = hook;
  }

  async exec(
    containerId: string,
    argv: readonly string[],
    { signal }: Abortable,
  ): Promise<ExecResult> {
    this.#assertReachable(signal);
    const container = this.#require(containerId);
    if (container.state.kind === "running") return this.#host.exec(container, argv);
    throw new RuntimeError("invalid_request", `The container ${containerId} is not running.`);
  }

  async openExec(
    containerId: string,
    request: ExecRequest,
    { signal }: Abortable,
  ): Promise<ContainerSession> {
    this.#assertReachable(signal);
    const container = this.#require(containerId);
    if (container.state.kind === "running") return this.#host.openExec(container, request, signal);
    throw new RuntimeError("invalid_request", `The container ${containerId} is not running.`);
  }

  attach(): Promise<never> {
    return Promise.reject(
      new RuntimeError("invalid_request", "The in-memory runtime does not support attaching."),
    );
  }

  async *logs(containerId: string, options: ContainerLogOptions): AsyncGenerator<ContainerLogLine> {
    const { follow, tail, signal } = options;
    if (signal.aborted) return;
    this.#assertReachable(signal);
    const container = this.#require(containerId);
    const { lines } = container;
    let next = container.droppedLines + Math.max(0, lines.length - (tail ?? lines.length));
    const wakeup = new Wakeup();
    container.waiters.add(wakeup);
    try {
      while (!signal.aborted) {
        wakeup.reset(); // Reset before reading, so that no new line is missed.
        const line = lines[Math.max(0, next - container.droppedLines)];
        if (line !== undefined) {
          next = Math.max(next, container.droppedLines) + 1;
          yield line;
        } else if (follow && container.state.kind !== "exited") {
          await wakeup.wait(this.#host.clock, { atMostMs: resyncMs, signal });
        } else {
          return;
        }
      }
    } finally {
      container.waiters.delete(wakeup);
    }
  }

  subscribe(listener: () => void): () => void {
    const unsubscribe = this.#host.subscribe(listener);
    this.#subscriptions.add(unsubscribe);
    return () => {
      this.#subscriptions.delete(unsubscribe);
      unsubscribe();
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    for (const unsubscribe of this.#subscriptions) unsubscribe();
    this.#subscriptions.clear();
  }

  async #watch(container: MemoryContainer, work: (wakeup: Wakeup) => Promise<void>): Promise<void> {
    const wakeup = new Wakeup();
    container.waiters.add(wakeup);
    try {
      await work(wakeup);
    } finally {
      container.waiters.delete(wakeup);
    }
  }

  #assertReachable(signal: AbortSignal): void {
    signal.throwIfAborted();
    if (this.#host.isReachable && !this.#isClosed) return;
    throw new RuntimeError("engine_unreachable", "The container engine is not responding.");
  }

  #find(containerId: string): MemoryContainer | undefined {
    const container = this.#host.find(containerId);
    return container !== undefined && this.#isOwned(container) ? container : undefined;
  }

  #require(containerId: string): MemoryContainer {
    const container = this.#find(containerId);
    if (container !== undefined) return container;
    throw new RuntimeError("not_found", `Container ${containerId} not found on this node.`);
  }

  #isOwned({ request }: MemoryContainer): boolean {
    return Object.entries(this.#owner).every(([name, value]) => request.labels[name] === value);
  }
}

function toContainer(container: MemoryContainer): Container {
  const { id, request, state, imageHealth, endpoints, hostPorts } = container;
  const { taskId, labels } = request;
  const health = imageHealth === undefined ? {} : { imageHealth };
  const { volumeOwner, template } = request;
  const hasAnonymousVolume = template.mounts.some((each) => each.kind === "volume" && !each.source);
  const volumes =
    volumeOwner !== undefined && hasAnonymousVolume ? ({ holdsVolumes: true } as const) : {};
  const network = networkOf(container);
  return { id, taskId, labels, state, ...health, endpoints, hostPorts, ...network, ...volumes };
}

function networkOf(container: MemoryContainer): Pick<Container, "network" | "lacksNetwork"> {
  const { request, state, address, lacksNetwork } = container;
  const { networkMode, exposedPorts, hostPorts } = request.template;
  if (state.kind !== "running" || request.networkOf !== undefined || networkMode === "none") {
    return {};
  }
  if (lacksNetwork) return { lacksNetwork };
  const udp = hostPorts.filter(({ protocol }) => protocol === "udp").map(({ target }) => target);
  return {
    network: {
      ...(networkMode !== "host" && { address }),
      ...(request.discovery !== undefined && { hasNames: true }),
      declared: { tcp: exposedPorts, udp },
    },
  };
}
