// A fake cluster for scheduler tests: the real planner and state machine, with simulated nodes.

import { deepStrictEqual } from "node:assert";
import { isDeepStrictEqual } from "node:util";
import {
  type NodeId,
  nodeId,
  type Random,
  randomBelow,
  type ServiceKey,
  seededRandom,
  serviceKey,
  type TaskId,
  taskId,
} from "../../src/lib/index.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { listPassedDataChecks } from "../../src/model/state/databases/database-start.ts";
import {
  type ClusterState,
  type Command,
  clusterVersionOf,
  type ImagePrefetch,
  imagesToPrefetchOnNode,
  isServing,
  listStorageToProbe,
  type Member,
  maxClusterVersion,
  type NodeReport,
  type Observations,
  preview,
  type StorageProbe,
  sameValue,
  storageOfTask,
  type Task,
  type TaskStatus,
  tasksOf,
  tasksOnNode,
} from "../../src/model/state/index.ts";
import { listAwaitingSave } from "../../src/model/state/restore-points/progress.ts";
import { LeaderTerm } from "../../src/scheduler/leader-term.ts";
import { type Plan, plan } from "../../src/scheduler/plan.ts";
import {
  defaultSchedulerSettings,
  type SchedulerViewInput,
} from "../../src/scheduler/scheduler-view.ts";
import { clusterNode, clusterOf, serviceSpec, upgrade } from "../builders.ts";
import { withFailureCode } from "../model/reasons/coded-status.ts";
import { perTier } from "../tier.ts";
import { runSteps } from "./steps.ts";

export const web = serviceKey("shop", "web");
const GiB = 2 ** 30;

/** Like `every`, but false for an empty list. */
export function all<Item>(list: readonly Item[], test: (item: Item) => boolean): boolean {
  return list.length > 0 && list.every(test);
}

export type FakeClusterOptions = {
  readonly seed?: number;
  /** How a task of this image behaves; by default it starts and serves. */
  readonly behaviourOf?: (
    image: string,
    task: Task,
  ) => "serves" | "fails" | "crashes" | "hangs" | "is refused" | "completes" | "dies";
  /** How long a `dies` task runs before it restarts. Defaults to 3 s. */
  readonly livesMs?: number;
  /** The prefetch status that nodes report for an image. By default it is present. */
  readonly imageOf?: (image: string, node: NodeId) => Omit<ImagePrefetch, "image">;
  /** Why a node refuses the files of a database for a new image. By default it accepts them. */
  readonly dataRefusalOf?: (image: string) => string | undefined;
  /** How long a `completes` task runs. Defaults to 1 s. */
  readonly workMs?: number;
  /** The wall clock error of each node, and of the leader over time. */
  readonly nodeAheadMs?: (node: NodeId) => number;
  readonly leaderAheadMs?: (nowMs: number) => number;
  /** The test takes the restore points of releases. By default they go on at once without one. */
  readonly awaitsRestorePoints?: boolean;
  /** Whether nodes report that they can keep replicated volumes. */
  readonly hasPools?: boolean;
  readonly startMs?: { readonly min: number; readonly max: number };
  readonly capacity?: { readonly cpuMillis: number; readonly memoryBytes: number };
};

/** When the leader's monotonic clock began. */
const bootedMs = 900_000;

/**
 * How often `run` plans while nothing changes and no timer is due. The gate uses the scheduler's own
 * resync interval. The full suite plans at every step, which also finds caches that expire late.
 */
const idlePlanIntervalMs = perTier({ gate: 5_000, full: 0 });

type FakeContainer = {
  readonly nodeId: NodeId;
  startsAtMs: number;
  endsAtMs: number | undefined;
  status: TaskStatus;
};

function newTerm(): LeaderTerm {
  return new LeaderTerm(Number.NEGATIVE_INFINITY, defaultSchedulerSettings);
}

/** Applies each plan, and simulates the nodes that carry it out. */
export class FakeCluster {
  state: ClusterState;
  now = 1_000_000;
  lastPlan: Plan = { command: undefined, explanations: new Map() };
  /** The services that the last pass planned, in order. */
  lastPlanned: readonly ServiceKey[] = [];
  readonly commands: Extract<Command, { kind: "update_tasks" }>[] = [];
  /** The volumes and paths that exist, by `NODE:NAME`. */
  readonly disks = new Map<string, Partial<StorageProbe>>();
  kernel = "6.15.0";
  readonly unwritable = new Set<string>();
  readonly withoutPodFilter = new Set<string>();
  readonly withoutMemoryLimits = new Set<string>();
  readonly #members = new Map<NodeId, Member>();
  readonly #capacities = new Map<NodeId, NodeReport["capacity"]>();
  readonly #platforms = new Map<NodeId, NodeReport["platform"]>();
  readonly #applied = new Map<NodeId, number>();
  readonly #silentEngines = new Set<NodeId>();
  readonly #awaiting = new Map<NodeId, (task: Task) => boolean>();
  readonly #containers = new Map<TaskId, FakeContainer>();
  readonly #random: Random;
  readonly #options: FakeClusterOptions;
  #term = newTerm();
  #lastInput: SchedulerViewInput | undefined;
  readonly #reports = new Map<NodeId, NodeReport>();
  /** The nodes whose reports were lost in an outage of the whole cluster. */
  readonly #unreported = new Set<NodeId>();
  #ids = 0;

  constructor(nodes: readonly string[], options: FakeClusterOptions = {}) {
    this.state = clusterOf(...nodes);
    this.#options = options;
    this.#random = seededRandom(options.seed ?? 1);
    for (const name of nodes) this.#members.set(nodeId(name), { status: "alive", sinceMs: 0 });
  }

  get observations(): Observations {
    for (const id of this.#members.keys()) {
      // As with gossip, an unchanged report keeps its identity.
      const report = this.#buildReport(id);
      if (this.#unreported.has(id)) this.#reports.delete(id);
      else if (!sameValue(report, this.#reports.get(id))) this.#reports.set(id, report);
    }
    return { members: new Map(this.#members), reports: new Map(this.#reports) };
  }

  /** Ends the earlier cluster version that a test has given the state. */
  upgrade(): void {
    for (const raise of upgrade) if (raise.rules > clusterVersionOf(this.state)) this.submit(raise);
  }

  submit(command: Command): void {
    const { state, outcome } = preview(this.state, command);
    if (outcome.kind === "rejected") throw new Error(`${command.kind}: ${outcome.message}`);
    this.state = state;
    const [release] = this.#options.awaitsRestorePoints ? [] : listAwaitingSave(state);
    if (release === undefined) return;
    const id = "none";
    const change =
      release.data.id === id
        ? ({ step: "saved", id, atMs: 0, data: [], unsaved: [], isIdle: false } as const)
        : ({ step: "begin", id } as const);
    const { namespace, index: releaseIndex } = release;
    this.submit({ kind: "record_release_data", namespace, releaseIndex, change });
  }

  put(overrides: Partial<ServiceSpec> = {}): void {
    this.submit({ kind: "put_services", specs: [serviceSpec(overrides)], nowMs: this.now });
  }

  scale(replicas: number): void {
    this.submit({ kind: "scale_service", service: web, replicas, nowMs: this.now });
  }

  join(name: string, labels: Readonly<Record<string, string>> = {}): void {
    const node = clusterNode(name, { labels });
    this.state = { ...this.state, nodes: new Map(this.state.nodes).set(node.id, node) };
    this.setMember(name, "alive");
  }

  setMember(name: string, status: Member["status"], more: Pick<Member, "isGone"> = {}): void {
    if (status === "alive") this.#unreported.delete(nodeId(name));
    this.#members.set(nodeId(name), { status, sinceMs: this.now, ...more });
  }

  setPlatform(name: string, platform: NodeReport["platform"]): void {
    this.#platforms.set(nodeId(name), platform);
  }

  /** Makes a node's engine unresponsive, or responsive again. */
  silenceEngine(name: string, isSilent = true): void {
    if (isSilent) this.#silentEngines.add(nodeId(name));
    else this.#silentEngines.delete(nodeId(name));
  }

  drain(name: string): void {
    this.submit({ kind: "set_eligibility", nodeId: nodeId(name), eligibility: "drain" });
  }

  setCapacity(name: string, capacity: NodeReport["capacity"]): void {
    this.#capacities.set(nodeId(name), capacity);
  }

  /** Removes a task from its node's report. */
  dropFromReport(id: TaskId): void {
    this.#containers.delete(id);
  }

  /** Makes a node report that it has not seen these tasks serving. */
  setAwaiting(name: string, isAwaited: (task: Task) => boolean): void {
    this.#awaiting.set(nodeId(name), isAwaited);
  }

  /** Fails a task terminally, with no container left. */
  fail(id: TaskId, message = "exited with code 1"): void {
    const container = this.#containers.get(id);
    if (container === undefined) return;
    const { containerId: _ended, ...status } = container.status;
    // A real report always has a code when the scheduler reads it.
    container.status = withFailureCode({ ...status, phase: "failed", message, sinceMs: this.now });
  }

  setStatus(id: TaskId, change: Partial<TaskStatus>): void {
    const container = this.#containers.get(id);
    if (container !== undefined) container.status = { ...container.status, ...change };
  }

  /** Simulates an outage of all nodes, after which `missing` stays down and its report is lost. */
  restartWithout(missing: NodeId): void {
    this.setMember(missing, "failed");
    this.#unreported.add(missing);
    this.#term = new LeaderTerm(this.now - bootedMs, defaultSchedulerSettings);
    this.#lastInput = undefined;
  }

  /**
   * Simulates a new leader, which has the replicated state but none of its predecessor's timers.
   */
  changeLeader(): void {
    this.#term = newTerm();
    this.#lastInput = undefined;
  }

  /**
   * One incremental pass, without resync, whose command is not submitted. Throws if planning all
   * services gives another result.
   */
  propose(): Plan {
    const monotonicMs = this.now - bootedMs;
    const wallMs = this.now + (this.#options.leaderAheadMs?.(this.now) ?? 0);
    const isDoubted = wallMs !== this.now;
    const input = runSteps(this.#term.observe(this, { wallMs, monotonicMs, isDoubted })).result;
    const { result, planned } = runSteps(this.#term.plan(input, this.#nextIds()));
    const { delayedUntilMs: _delays, ...full } = plan({ ...input, newTaskId: this.#nextIds() });
    const { create = [], stop = [], forget = [], results = [] } = result.command ?? {};
    // The incremental planner may leave part of a large plan to its next pass.
    if ([create, stop, forget, results].flat().length < 50) deepStrictEqual(result, full);
    this.#ids += create.length;
    this.#lastInput = input;
    this.lastPlan = result;
    this.lastPlanned = planned;
    return result;
  }

  #nextIds(): () => TaskId {
    let last = this.#ids;
    return () => {
      last += 1;
      return taskId(`t${String(last).padStart(4, "0")}`);
    };
  }

  /** One pass of the scheduler; returns whether it decided anything. */
  plan(): boolean {
    const { command } = this.propose();
    if (command === undefined) return false;
    this.commands.push(command);
    this.submit(command);
    return true;
  }

  /** Advances time and lets the nodes act, without planning. */
  advance(ms: number): void {
    this.now += ms;
    for (const id of this.state.nodes.keys()) {
      if (this.#members.get(id)?.status === "alive") this.#stepNode(id);
    }
  }

  /** Plans and lets the nodes act, step by step, for `ms`; calls `check` at every step. */
  run(ms: number, check: () => void = () => undefined, stepMs = 250): void {
    for (let passed = 0; passed < ms; passed += stepMs) {
      for (let round = 0; this.#isPlanDue() && this.plan(); round += 1) {
        if (round > 50) throw new Error("The scheduler does not converge.");
        check();
      }
      this.advance(stepMs);
      check();
    }
  }

  #isPlanDue(): boolean {
    const last = this.#lastInput;
    const { command, nextWakeMs = Infinity } = this.lastPlan;
    if (last === undefined || last.state !== this.state || command !== undefined) return true;
    // The times below are comparable only on a steady clock.
    if (this.#options.leaderAheadMs !== undefined || this.now < last.now) return true;
    if (this.now >= Math.min(nextWakeMs, last.now + idlePlanIntervalMs)) return true;
    return !isDeepStrictEqual(this.observations, last.observations);
  }

  tasks(key: ServiceKey = web): readonly Task[] {
    return tasksOf(this.state, key);
  }

  running(key: ServiceKey = web): readonly Task[] {
    return this.tasks(key).filter((task) => task.desired === "running");
  }

  /** The tasks that serve on live nodes, whatever their desired state. */
  serving(key: ServiceKey = web): readonly Task[] {
    return this.tasks(key).filter((task) => {
      const container = this.#containers.get(task.id);
      const isUp = this.#members.get(task.nodeId)?.status === "alive";
      return container !== undefined && isUp && isServing(container.status);
    });
  }

  perNode(key: ServiceKey = web): Readonly<Record<string, number>> {
    const counts: Record<string, number> = {};
    for (const { nodeId: id } of this.running(key)) counts[id] = (counts[id] ?? 0) + 1;
    return counts;
  }

  #stepNode(id: NodeId): void {
    const own = [...this.state.tasks.values()].filter((task) => task.nodeId === id);
    const known = new Set(own.map((task) => task.id));
    // Without its engine, a node can neither start, stop nor observe containers.
    if (!this.#silentEngines.has(id)) for (const task of own) this.#stepTask(task);
    for (const [task, container] of this.#containers) {
      const isHere = container.nodeId === id;
      if (isHere && !known.has(task)) this.#containers.delete(task);
    }
    this.#applied.set(id, this.state.index);
  }

  #stepTask(task: Task): void {
    const container = this.#containers.get(task.id);
    if (task.desired === "stopped") {
      if (container === undefined || container.status.phase === "failed") return;
      container.endsAtMs ??= this.now + 200 + randomBelow(this.#random, 1_500);
      if (container.endsAtMs <= this.now) this.#containers.delete(task.id);
    } else if (container === undefined) {
      const { min, max } = this.#options.startMs ?? { min: 200, max: 2_000 };
      const startsAtMs = this.now + min + randomBelow(this.#random, Math.max(1, max - min));
      const status = this.#statusAtStart(task);
      const container = { nodeId: task.nodeId, startsAtMs, endsAtMs: undefined, status };
      this.#containers.set(task.id, container);
    } else if (container.status.phase === "running" && this.#behaviourOf(task) === "completes") {
      const endsAtMs = container.status.sinceMs + (this.#options.workMs ?? 1_000);
      if (endsAtMs > this.now) return;
      container.status = {
        ...container.status,
        phase: "completed",
        exitCode: 0,
        sinceMs: this.now,
      };
    } else if (container.status.phase === "running" && this.#behaviourOf(task) === "dies") {
      if (container.status.sinceMs + (this.#options.livesMs ?? 3_000) > this.now) return;
      const restarts = container.status.restarts + 1;
      container.status = { ...container.status, phase: "preparing", restarts, sinceMs: this.now };
      container.startsAtMs = this.now + 500;
    } else if (container.status.phase === "preparing" && container.startsAtMs <= this.now) {
      if (!this.#claimStorage(task)) {
        container.status = { ...container.status, startFailures: 1 };
        return;
      }
      container.status = { ...container.status, ...this.#statusOnceUp(task), sinceMs: this.now };
    }
  }

  #claimStorage(task: Task): boolean {
    const claims = storageOfTask(this.state, task)
      .filter(({ kind, isShared, isRoaming }) => kind !== "image" && !isShared && !isRoaming)
      .filter(({ kind, isWritten }) => kind !== "path" || isWritten)
      .map(({ name, isWritten }) => {
        const { shareId } = this.disks.get(`${task.nodeId}:${name}`) ?? {};
        return { name, hasData: isWritten, ...(shareId && { shareId }) };
      });
    if (claims.length === 0 || this.state.storage === undefined) return true;
    const command = { kind: "claim_storage", taskId: task.id, claims } as const;
    const { outcome } = preview(this.state, command);
    if (outcome.kind === "accepted") this.submit(command);
    return outcome.kind === "accepted";
  }

  #statusAtStart(task: Task): TaskStatus {
    return {
      taskId: task.id,
      phase: "preparing",
      health: "none",
      restarts: 0,
      endpoints: [{ target: 80, address: "172.17.0.2", port: 80 }],
      hostPorts: [],
      message: "",
      sinceMs: this.now,
    };
  }

  #statusOnceUp(task: Task): Partial<TaskStatus> {
    switch (this.#behaviourOf(task)) {
      case "serves":
      case "completes":
      case "dies":
        return { phase: "running" };
      case "fails":
        return { phase: "failed", exitCode: 1, message: "exited with code 1" };
      case "crashes":
        return { phase: "preparing", restarts: 3, message: "exited with code 1" };
      case "is refused":
        return {
          phase: "preparing",
          startFailures: 4,
          containers: [],
          message: "no such directory",
        };
      case "hangs":
        return { phase: "running", health: "starting" };
    }
  }

  #behaviourOf(task: Task) {
    const image = this.state.services.get(task.service)?.templates.get(task.revision)?.image ?? "";
    return this.#options.behaviourOf?.(image, task) ?? "serves";
  }

  #buildReport(id: NodeId): NodeReport {
    const aheadMs = this.#options.nodeAheadMs?.(id) ?? 0;
    const tasks = [...this.state.tasks.values()]
      .filter((task) => task.nodeId === id)
      .flatMap((task) => this.#containers.get(task.id)?.status ?? [])
      .map((status) => ({ ...status, sinceMs: status.sinceMs + aheadMs }));
    const capacity = this.#options.capacity ?? { cpuMillis: 4_000, memoryBytes: 8 * GiB };
    const prefetched = imagesToPrefetchOnNode(this.state, id, tasks);
    return {
      nodeId: id,
      skeinVersion: "0.1.0",
      runtime: "memory",
      runtimeVersion: "1",
      platform: this.#platforms.get(id) ?? { os: "linux", arch: "amd64" },
      kernel: this.kernel,
      capacity: this.#capacities.get(id) ?? capacity,
      httpPort: 80,
      routesIndex: this.state.index,
      appliedIndex: this.#applied.get(id) ?? 0,
      awaited: [...this.state.tasks.values()]
        .filter((task) => this.#awaiting.get(id)?.(task) ?? false)
        .map((task) => task.id),
      ...(this.unwritable.has(id) && { cannotWrite: true }),
      ...(this.withoutMemoryLimits.has(id) && { lacksMemoryLimits: true }),
      ...(this.withoutPodFilter.has(id) && { lacksPodFilter: true }),
      ...(this.#silentEngines.has(id) ? { isEngineSilent: true } : {}),
      ...(this.#options.hasPools && { replication: { freeBytes: 1_000 * GiB, pools: [] } }),
      rules: maxClusterVersion,
      volumes: [...listStorageToProbe(this.state)].map((name) => {
        const found = this.disks.get(`${id}:${name}`);
        return { name, isThere: found !== undefined, ...found };
      }),
      images: [...prefetched].map((image) => ({
        image,
        ...(this.#options.imageOf?.(image, id) ?? { isThere: true, failures: 0 }),
      })),
      dataChecks: listPassedDataChecks(this.state, tasksOnNode(this.state, id)).map((check) => {
        const service = this.state.tasks.get(check.taskId)?.service;
        const image = service && this.state.services.get(service)?.spec.template.image;
        const refusal = image && this.#options.dataRefusalOf?.(image);
        return refusal ? { ...check, refusal } : check;
      }),
      tasks,
    };
  }
}
