// An in-memory `ContainerRuntime` for tests and the simulator.

import { type Abortable, type NodeId, Wakeup } from "../../lib/index.ts";
import type { ContainerConsole, ExecRequest } from "./container-console.ts";
import { containerLabels, mergeContainerLabels } from "./container-labels.ts";
import type {
  Container,
  ContainerRequest,
  ContainerRuntime,
  LogLine,
  LogOptions,
  RemoveOptions,
  RunOptions,
  RuntimeInfo,
} from "./container-runtime.ts";
import { RuntimeError, stillRunning } from "./errors.ts";
import { type MemoryContainer, type MemoryMachine, missingImage } from "./memory-machine.ts";

/** The fallback polling interval. Every change also wakes the waiter. */
const resyncMs = 60_000;

export type MemoryRuntimeOptions = {
  readonly machine: MemoryMachine;
  readonly nodeId: NodeId;
  readonly clusterId: string;
};

/** Runs simulated containers on a {@link MemoryHost}. */
export class MemoryRuntime implements ContainerRuntime {
  readonly #machine: MemoryMachine;
  readonly #owner: Readonly<Record<string, string>>;
  readonly #undo = new Set<() => void>();
  #isClosed = false;

  constructor({ machine, nodeId, clusterId }: MemoryRuntimeOptions) {
    this.#machine = machine;
    this.#owner = { [containerLabels.nodeId]: nodeId, [containerLabels.clusterId]: clusterId };
  }

  async info({ signal }: Abortable): Promise<RuntimeInfo> {
    this.#enter(signal);
    return this.#machine.info;
  }

  async list({ signal }: Abortable): Promise<readonly Container[]> {
    this.#enter(signal);
    return this.#machine.containers.filter((each) => this.#isOurs(each)).map(asContainer);
  }

  async ensureImage(image: string, { signal }: Abortable): Promise<void> {
    this.#enter(signal);
    if (this.#machine.missingImages.has(image)) throw missingImage(image);
  }

  async run(request: ContainerRequest, { mayStart, signal }: RunOptions): Promise<string> {
    if (mayStart !== undefined) await mayStart();
    this.#enter(signal);
    const labels = mergeContainerLabels(request.template.labels, {
      ...request.labels,
      ...this.#owner,
    });
    const ended = request.again === undefined ? undefined : this.#find(request.again);
    const described = { ...request, labels };
    if (ended?.state.kind === "running") {
      ended.request = described;
      return ended.id;
    }
    if (ended !== undefined) this.#machine.renew(ended, described);
    const container = ended ?? this.#machine.create(described);
    try {
      const delayMs = this.#machine.startDelayMs(request);
      if (delayMs > 0) await this.#machine.clock.sleep(delayMs, { signal });
      this.#enter(signal);
      this.#machine.start(container);
      return container.id;
    } catch (error) {
      if (ended === undefined) this.#machine.remove(container.id);
      throw error;
    }
  }

  async stop(
    containerId: string,
    options: {
      readonly graceMs: number;
      readonly stopSignal?: string;
      readonly signal: AbortSignal;
    },
  ): Promise<void> {
    const { signal, graceMs } = options;
    this.#enter(signal);
    const container = this.#find(containerId);
    if (container?.state.kind !== "running") return;
    this.#machine.signal(
      container,
      options.stopSignal ?? container.request.template.stopSignal ?? "SIGTERM",
    );
    const { clock } = this.#machine;
    const deadline = clock.monotonic() + graceMs;
    await this.#watch(container, async (wakeup) => {
      while (container.state.kind === "running" && clock.monotonic() < deadline) {
        wakeup.reset();
        await wakeup.wait(clock, { atMostMs: deadline - clock.monotonic(), signal });
        signal.throwIfAborted();
      }
    });
    if (container.state.kind === "running") this.#machine.signal(container, "SIGKILL");
  }

  async remove(containerId: string, { isEnded = false, signal }: RemoveOptions): Promise<void> {
    this.#enter(signal);
    const container = this.#find(containerId);
    if (isEnded && container?.state.kind === "running") throw stillRunning(containerId);
    if (container !== undefined) this.#machine.remove(containerId);
  }

  async exec(
    containerId: string,
    argv: readonly string[],
    { signal }: Abortable,
  ): Promise<{ readonly exitCode: number; readonly output: string }> {
    this.#enter(signal);
    const container = this.#require(containerId);
    if (container.state.kind === "running") return this.#machine.exec(container, argv);
    throw new RuntimeError("invalid_request", `The container ${containerId} is not running.`);
  }

  async openExec(
    containerId: string,
    request: ExecRequest,
    { signal }: Abortable,
  ): Promise<ContainerConsole> {
    this.#enter(signal);
    const container = this.#require(containerId);
    if (container.state.kind === "running")
      return this.#machine.openExec(container, request, signal);
    throw new RuntimeError("invalid_request", `The container ${containerId} is not running.`);
  }

  attach(): Promise<never> {
    return Promise.reject(
      new RuntimeError("invalid_request", "The in-memory runtime does not support attaching."),
    );
  }

  async *logs(containerId: string, options: LogOptions): AsyncGenerator<LogLine> {
    const { follow, tail, signal } = options;
    if (signal.aborted) return;
    this.#enter(signal);
    const container = this.#require(containerId);
    const { lines } = container;
    let next = container.droppedLines + Math.max(0, lines.length - (tail ?? lines.length));
    const wakeup = new Wakeup();
    container.changed.add(wakeup);
    try {
      while (!signal.aborted) {
        wakeup.reset(); // Reset before reading, so that no new line is missed.
        const line = lines[Math.max(0, next - container.droppedLines)];
        if (line !== undefined) {
          next = Math.max(next, container.droppedLines) + 1;
          yield line;
        } else if (follow && container.state.kind !== "exited") {
          await wakeup.wait(this.#machine.clock, { atMostMs: resyncMs, signal });
        } else {
          return;
        }
      }
    } finally {
      container.changed.delete(wakeup);
    }
  }

  subscribe(listener: () => void): () => void {
    const undo = this.#machine.subscribe(listener);
    this.#undo.add(undo);
    return () => {
      this.#undo.delete(undo);
      undo();
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    for (const undo of this.#undo) undo();
    this.#undo.clear();
  }

  async #watch(container: MemoryContainer, work: (wakeup: Wakeup) => Promise<void>): Promise<void> {
    const wakeup = new Wakeup();
    container.changed.add(wakeup);
    try {
      await work(wakeup);
    } finally {
      container.changed.delete(wakeup);
    }
  }

  #enter(signal: AbortSignal): void {
    signal.throwIfAborted();
    if (this.#machine.isReachable && !this.#isClosed) return;
    throw new RuntimeError("engine_unreachable", "The container engine is not responding.");
  }

  #find(containerId: string): MemoryContainer | undefined {
    const container = this.#machine.find(containerId);
    return container !== undefined && this.#isOurs(container) ? container : undefined;
  }

  #require(containerId: string): MemoryContainer {
    const container = this.#find(containerId);
    if (container !== undefined) return container;
    throw new RuntimeError("not_found", `Container ${containerId} not found on this node.`);
  }

  #isOurs({ request }: MemoryContainer): boolean {
    return Object.entries(this.#owner).every(([name, value]) => request.labels[name] === value);
  }
}

function asContainer(container: MemoryContainer): Container {
  const { id, request, state, imageHealth, endpoints, hostPorts } = container;
  const { taskId, labels } = request;
  const health = imageHealth === undefined ? {} : { imageHealth };
  const { volumeOwner, template } = request;
  const isUnnamed = template.mounts.some((each) => each.kind === "volume" && !each.source);
  const volumes = volumeOwner !== undefined && isUnnamed ? ({ holdsVolumes: true } as const) : {};
  const network = networkOf(container);
  return { id, taskId, labels, state, ...health, endpoints, hostPorts, ...network, ...volumes };
}

function networkOf({ request, state, address }: MemoryContainer): Pick<Container, "network"> {
  const { networkMode, exposedPorts, hostPorts } = request.template;
  if (state.kind !== "running" || request.networkOf !== undefined || networkMode === "none") {
    return {};
  }
  const udp = hostPorts.filter(({ protocol }) => protocol === "udp").map(({ target }) => target);
  return {
    network: {
      ...(networkMode !== "host" && { address }),
      ...(request.names !== undefined && { hasNames: true }),
      declared: { tcp: exposedPorts, udp },
    },
  };
}
