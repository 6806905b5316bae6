import type { HealthProbeResult } from "../../src/agent/health/health.ts";
import { type AgentOptions, startAgent } from "../../src/agent/index.ts";
import {
  type Container,
  MemoryHost,
  type MemoryHostOptions,
  MemoryRuntime,
} from "../../src/agent/runtime/index.ts";
import { Cell, nodeId, silentLogger, type TaskId } from "../../src/lib/index.ts";
import type { ServiceSpec, TaskTemplate } from "../../src/model/spec/index.ts";
import type { ClusterState, Task, TaskStatus } from "../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task, template } from "../builders.ts";
import { VirtualClock } from "./virtual-clock.ts";

const self = nodeId("n1");

function resolvedDeferred(): PromiseWithResolvers<void> {
  const saved = Promise.withResolvers<void>();
  saved.resolve();
  return saved;
}

type HarnessOptions = {
  readonly tasks?: readonly Task[];
  readonly template?: Partial<TaskTemplate>;
  readonly ingress?: ServiceSpec["ingress"];
  readonly host?: Partial<MemoryHostOptions>;
  readonly isSettled?: boolean;
};

/** A runtime with configurable latency. A delayed listing is stale by that delay. */
class SlowRuntime extends MemoryRuntime {
  readonly #harness: AgentHarness;

  constructor(harness: AgentHarness) {
    super({ host: harness.host, nodeId: self, clusterId: "c1" });
    this.#harness = harness;
  }

  override async list(options: { readonly signal: AbortSignal }): Promise<readonly Container[]> {
    const seen = await super.list(options);
    if (this.#harness.listMs > 0) await this.#harness.clock.sleep(this.#harness.listMs, options);
    if (!this.#harness.hasProcesses) return seen;
    return seen.map((each) => ({ ...each, pid: Number(each.id.slice(-6)) }));
  }

  override async ensureImage(
    image: string,
    options: { readonly signal: AbortSignal },
  ): Promise<void> {
    if (this.#harness.pullMs > 0) await this.#harness.clock.sleep(this.#harness.pullMs, options);
    await super.ensureImage(image, options);
  }
}

/** One simulated node: a host that outlives its agents, a cluster state and a virtual clock. */
export class AgentHarness implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly host: MemoryHost;
  readonly state: Cell<ClusterState>;
  readonly isSettled: Cell<boolean>;
  readonly drained = new Cell<ReadonlySet<TaskId>>(new Set());
  readonly fencedOff = new Cell<ReadonlySet<TaskId>>(new Set());
  /** Controls when `saveState` resolves. */
  saved = resolvedDeferred();
  /** The latencies of listings and pulls. */
  listMs = 0;
  pullMs = 0;
  /** Gives containers pids, numbered from 1 in creation order. */
  hasProcesses = false;
  probeResult: HealthProbeResult = { kind: "passed" };
  readonly #open: AsyncDisposable[] = [];

  constructor(options: HarnessOptions = {}) {
    const { tasks = [task()], template: overrides, ingress = [], host, isSettled = true } = options;
    this.host = new MemoryHost({ clock: this.clock, ...host });
    const spec = serviceSpec({ template: template(overrides), ingress });
    const known = applyAll([{ kind: "put_services", specs: [spec], nowMs: 0 }], clusterOf("n1"));
    this.state = new Cell<ClusterState>({ ...known, tasks: asMap(tasks) });
    this.isSettled = new Cell(isSettled);
  }

  async start(overrides: Partial<AgentOptions> = {}) {
    const runtime = new SlowRuntime(this);
    const agent = await startAgent({
      self,
      clusterId: "c1",
      state: this.state,
      saveState: () => this.saved.promise,
      runtime,
      probes: { http: async () => this.probeResult, tcp: async () => this.probeResult },
      isSettled: this.isSettled,
      drained: ({ id }) => this.drained.get().has(id),
      drainChanged: this.drained,
      fencedOff: this.fencedOff,
      clock: this.clock,
      logger: silentLogger,
      ...overrides,
    });
    this.#open.push(runtime, agent);
    await this.clock.advance(0);
    return agent;
  }

  setTasks(...tasks: readonly Task[]): void {
    this.state.set({ ...this.state.get(), index: this.state.get().index + 1, tasks: asMap(tasks) });
  }

  get running(): readonly { readonly id: string; readonly labels: Container["labels"] }[] {
    return this.host.containers
      .filter(({ state }) => state.kind === "running")
      .map(({ id, request }) => ({ id, labels: request.labels }));
  }

  /** Makes the only running container exit. */
  crash(exitCode = 1): void {
    const [container] = this.running;
    if (container === undefined) throw new Error("No container is running.");
    this.host.crash(container.id, exitCode);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const each of this.#open.reverse()) await each[Symbol.asyncDispose]();
  }
}

function asMap(tasks: readonly Task[]): ReadonlyMap<TaskId, Task> {
  return new Map(tasks.map((each) => [each.id, each]));
}

/** Returns the only status, and throws unless there is exactly one. */
export function only(statuses: readonly TaskStatus[]): TaskStatus {
  const [status, ...others] = statuses;
  if (status === undefined || others.length > 0) throw new Error("One status was expected.");
  return status;
}
