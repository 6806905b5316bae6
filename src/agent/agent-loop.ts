// The agent's reconcile loop: lists this node's containers, plans, runs actions and publishes task
// statuses.

import {
  Cell,
  type Controller,
  filterChanges,
  type ReadableCell,
  startController,
  type TaskId,
  type Watchable,
} from "../lib/index.ts";
import { sameValue, type TaskStatus } from "../model/state/index.ts";
import { runsAtMostOnce } from "../model/state/migrations.ts";
import { inheritedBackoffSteps } from "../model/state/scheduling/slot-backoff.ts";
import { writesData } from "../model/state/volumes/storage-mounts.ts";
import { type ActionOutcome, ActionRunner } from "./action-runner.ts";
import type { Agent, AgentOptions } from "./agent.ts";
import { ContainerMonitor } from "./container-monitor.ts";
import { wasDependencyDown } from "./dependency-outage.ts";
import { withHostResources } from "./limits/host-resources.ts";
import { LocalTasks } from "./local-tasks.ts";
import type { NodePlan } from "./node-plan.ts";
import { planNode } from "./plan-node.ts";
import { reportTasks } from "./report.ts";
import type { Container } from "./runtime/index.ts";
import { recordStartFailure, restartRuleOf } from "./sandbox/container-record.ts";
import { recordOf } from "./sandbox/observe-pod.ts";
import {
  asUnready,
  markSuspendedExits,
  recordSuspendedRuns,
  type SuspendedRuns,
  type TaskMode,
} from "./shutdown.ts";
import { StartOrder } from "./start-order.ts";
import { StopOrder } from "./stop-order.ts";
import {
  emptyTaskRecord,
  recordRunning,
  recordTermination,
  type TaskRecord,
} from "./task-record.ts";

/**
 * Engine events report changes, so resyncs can be rare. Listing is the main cost of an idle agent.
 */
const resyncMs = 30_000;
const retryMaxMs = 5_000;
/** Longer than the outage of an engine that is restarting or very busy. */
const engineDownAfterMs = 15_000;

/**
 * Starts the agent, which keeps this node's containers in the desired state until it is disposed.
 */
export async function startAgent(options: AgentOptions): Promise<Agent> {
  return new RunningAgent(options);
}

/** The latest container listing from the engine. */
type ContainerListing = {
  readonly containers: readonly Container[];
  /**
   * Tasks with an action in flight during the listing, which may therefore miss their containers.
   */
  readonly changing: ReadonlySet<TaskId>;
};

class RunningAgent implements Agent {
  readonly #options: AgentOptions;
  readonly #statuses = new Cell<readonly TaskStatus[]>([]);
  readonly #hasListed = new Cell(false);
  readonly #isEngineUnreachable = new Cell(false);
  readonly #isEngineDown = new Cell(false);
  readonly #controller: Controller;
  readonly #localTasks: LocalTasks;
  readonly #startOrder: StartOrder;
  readonly #stopOrder: StopOrder;
  readonly #monitor: ContainerMonitor;
  readonly #actions: ActionRunner;
  readonly #taskMode: ReadableCell<TaskMode>;
  readonly #suspendedRuns: SuspendedRuns;
  #records: ReadonlyMap<TaskId, TaskRecord> = new Map();
  #listing: ContainerListing = { containers: [], changing: new Set() };
  /** Monotonic time at which the engine stopped responding. */
  #unreachableSinceMs: number | undefined;

  constructor(options: AgentOptions) {
    this.#options = options;
    const {
      runtime,
      clock,
      self,
      clusterId,
      saveState,
      logger,
      onIncident = () => undefined,
    } = options;
    this.#taskMode = options.taskMode ?? new Cell<TaskMode>("normal");
    this.#suspendedRuns = options.suspendedRuns ?? new Cell<readonly string[]>([]);
    this.#localTasks = new LocalTasks(self, options.state);
    this.#startOrder = new StartOrder(options);
    this.#stopOrder = new StopOrder(options, this.#localTasks);
    this.#monitor = new ContainerMonitor(options, this.#localTasks, {
      onHealth: () => {
        // Publish now: the next pass waits for the engine, which may be unresponsive.
        this.#publish();
        this.#controller.wake();
      },
      onDetail: () => this.#publish(),
    });
    this.#controller = this.#startController();
    this.#actions = new ActionRunner({
      runtime,
      run: withHostResources(runtime, (request, runOptions) => {
        this.#monitor.limits.beforeStart(request);
        return options.run?.(request, runOptions) ?? runtime.run(request, runOptions);
      }),
      onIncident,
      probes: options.probes,
      state: options.state,
      ensureImage: options.ensureImage,
      clock,
      logger,
      self,
      clusterId: () => (typeof clusterId === "string" ? clusterId : clusterId.get()),
      saveState,
      onProgress: () => this.#publish(),
      onDone: (outcome) => this.#recordOutcome(outcome),
      signal: this.#controller.signal,
    });
  }

  get statuses(): ReadableCell<readonly TaskStatus[]> {
    return this.#statuses;
  }

  get containers(): readonly Container[] {
    return this.#listing.containers;
  }

  get isSuspended(): boolean {
    const { containers, changing } = this.#listing;
    const isIdle =
      this.#hasListed.get() && changing.size === 0 && this.#actions.busyTasks().size === 0;
    const isRunning = containers.some(({ state }) => state.kind === "running");
    return this.#taskMode.get() === "suspended" && isIdle && !isRunning;
  }

  get hasListed(): ReadableCell<boolean> {
    return this.#hasListed;
  }

  get isEngineUnreachable(): ReadableCell<boolean> {
    return this.#isEngineUnreachable;
  }

  get isEngineDown(): ReadableCell<boolean> {
    return this.#isEngineDown;
  }

  #startController(): Controller {
    const { state, saveState, runtime, isSettled, drainChanged, fencedOff, clock, logger } =
      this.#options;
    // The state changes with every Raft log entry, but this node's tasks rarely do.
    const localTasks = filterChanges([state], () => {
      const tasks = this.#localTasks.readIfChanged();
      if (tasks === undefined) return false;
      // Cancel now: the next pass may have to wait for the engine.
      this.#actions.cancelObsoleteStarts(tasks);
      // Every action waits for the state to be persisted, so start that early.
      saveState().catch(() => undefined);
      return true;
    });
    const { observations } = this.#options;
    const cluster = observations ? [state, observations] : [state];
    const dependents = filterChanges(cluster, () => this.#stopOrder.hasWaitEnded());
    const dependencies = filterChanges([...cluster, this.#statuses], () =>
      this.#startOrder.hasNews(this.#statuses.get()),
    );
    const containers: Watchable = {
      subscribe: (wake) =>
        runtime.subscribe((oomEvent) => {
          if (oomEvent !== undefined) this.#monitor.limits.handleOomEvent(oomEvent);
          // An event means that the engine is back. Skip the backoff, during which its tasks could
          // be rescheduled.
          if (this.#isEngineUnreachable.get()) this.#controller.retryNow();
          wake();
        }),
    };
    return startController({
      watch: [
        localTasks,
        dependents,
        dependencies,
        containers,
        isSettled,
        drainChanged,
        this.#taskMode,
        ...(fencedOff ? [fencedOff] : []),
      ],
      reconcile: ({ signal }) => this.#reconcile(signal),
      resyncMs,
      retryMaxMs,
      failureMessage: "agent pass failed; will retry",
      clock,
      logger,
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
    await Promise.all([this.#monitor[Symbol.asyncDispose](), this.#actions.waitForIdle()]);
  }

  /**
   * Runs one pass: list, plan, act, report. Actions outlive the pass and trigger the next when they
   * finish.
   */
  async #reconcile(signal: AbortSignal): Promise<void> {
    const { isSettled, clock } = this.#options;
    // Read before listing: an action that is in flight now can make the listing stale.
    const changing = this.#actions.busyTasks();
    const listed = await this.#monitor.inspect(await this.#list(signal), signal);
    const containers = markSuspendedExits(this.#suspendedRuns, listed);
    const isSuspending = this.#taskMode.get() === "suspended";
    this.#listing = { containers, changing };
    this.#localTasks.refresh();
    this.#actions.cancelObsoleteStarts(isSuspending ? [] : this.#localTasks.tasks);
    this.#monitor.check(containers);
    const plan = this.#plan();
    this.#records = plan.records;
    const actions = isSettled.get() ? this.#orderStarts(plan) : [];
    const suspensions = actions.filter(
      ({ taskId }) => isSuspending || this.#options.fencedOff?.get().has(taskId),
    );
    recordSuspendedRuns(this.#suspendedRuns, containers, suspensions);
    for (const action of actions) this.#actions.run(action);
    this.#publish();
    // Clear these only after publishing, because containers may have exited during the outage.
    this.#isEngineDown.set(false);
    this.#isEngineUnreachable.set(false);
    this.#hasListed.set(true);
    const wakeMs = Math.min(plan.nextWakeMs ?? Infinity, this.#startOrder.nextLimitMs ?? Infinity);
    if (wakeMs < Infinity) this.#controller.wakeAfter(wakeMs - clock.monotonic());
  }

  #orderStarts({ actions, records }: NodePlan): NodePlan["actions"] {
    return this.#startOrder.update({
      tasks: this.#localTasks.tasks,
      containers: this.#listing.containers,
      records,
      actions,
      readStatuses: () => this.#report(),
    });
  }

  async #list(signal: AbortSignal): Promise<readonly Container[]> {
    const { runtime, clock } = this.#options;
    const startedAtMs = clock.monotonic();
    try {
      const containers = await runtime.list({ signal });
      this.#unreachableSinceMs = undefined;
      return containers;
    } catch (error) {
      if (signal.aborted) throw error;
      this.#isEngineUnreachable.set(true);
      this.#unreachableSinceMs ??= startedAtMs;
      const isDown = clock.monotonic() - this.#unreachableSinceMs >= engineDownAfterMs;
      if (isDown) this.#isEngineDown.set(true);
      throw error;
    }
  }

  #plan(): NodePlan {
    const { self, state, observations, drained, fencedOff, isSettled, clock } = this.#options;
    const mayAct = isSettled.get();
    const isSuspending = this.#taskMode.get() === "suspended";
    return planNode({
      tasks: this.#localTasks.tasks,
      templateOf: (task) => this.#localTasks.templateOf(task),
      containers: this.#listing.containers,
      records: this.#records,
      // Unhealthy containers are restarted. Ignore health until the agent may act, since they may
      // recover by then.
      healthOf: (containerId) => (mayAct ? this.#monitor.healthOf(containerId) : undefined),
      onlyReportsHealth: ({ service }) =>
        state.get().services.get(service)?.spec.onlyReportsHealth === true,
      mayComplete: ({ service }) => state.get().services.get(service)?.spec.mayComplete,
      writesData: (task) => writesData(state.get(), task),
      wasDependencyDown: ({ service }, sinceMs) => {
        if (observations === undefined) return false;
        const cluster = { state: state.get(), observations: observations.get(), self };
        return wasDependencyDown(cluster, service, sinceMs);
      },
      probeStateOf: this.#monitor.probes.stateOf,
      lastOutputOf: (containerId) => this.#monitor.lastOutput.get(containerId),
      terminationMessageOf: (containerId) => this.#monitor.terminationMessages.get(containerId),
      isDrained: (task) => isSuspending || drained(task),
      stopDelays: this.#stopOrder.update(this.#listing.containers, isSuspending),
      isSuspending,
      isRemoved: !state.get().nodes.has(self),
      isFencedOff: (task) => fencedOff?.get().has(task.id) ?? false,
      runsAtMostOnce: (task) => {
        const state = this.#options.state.get();
        const spec = state.services.get(task.service)?.spec;
        return spec !== undefined && runsAtMostOnce(spec, { state });
      },
      inheritedBackoffSteps: (task) => inheritedBackoffSteps(this.#options.state.get(), task),
      busy: this.#listing.changing,
      now: clock.now(),
      monotonicMs: clock.monotonic(),
    });
  }

  #report(): readonly TaskStatus[] {
    return reportTasks({
      tasks: this.#localTasks.tasks,
      containers: this.#listing.containers,
      isChanging: (taskId) => this.#listing.changing.has(taskId),
      records: this.#records,
      activityOf: (taskId) => this.#actions.activityOf(taskId),
      healthOf: (id) => this.#monitor.healthOf(id) ?? this.#monitor.networks.healthOf(id),
      probeStateOf: this.#monitor.probes.stateOf,
      throttledPercentOf: (id) => this.#monitor.limits.throttledPercentOf(id),
      networkOf: (taskId) => this.#monitor.networks.networkOf(taskId),
      templateOf: (task) => this.#localTasks.templateOf(task),
      previous: this.#statuses.get(),
      now: this.#options.clock.now(),
      monotonicMs: this.#options.clock.monotonic(),
    });
  }

  #publish(): void {
    const reported = this.#report().map((status) => this.#startOrder.explain(status));
    const next =
      this.#taskMode.get() === "normal"
        ? reported
        : reported.map((status) => asUnready(this.#options.state.get(), status));
    if (!sameValue(next, this.#statuses.get())) this.#statuses.set(next);
  }

  #recordOutcome(outcome: ActionOutcome): void {
    const { clock } = this.#options;
    const record = this.#records.get(outcome.taskId) ?? emptyTaskRecord;
    const records = new Map(this.#records);
    switch (outcome.kind) {
      case "started": {
        const running = { id: outcome.containerId, startedAtMs: clock.now() };
        if (outcome.isMain) records.set(outcome.taskId, recordRunning(record, running));
        break;
      }
      case "start_failed": {
        const { template, container, failure } = outcome;
        if (template.sandbox !== undefined) {
          const { name } = container;
          const times = { now: clock.now(), monotonicMs: clock.monotonic() };
          const rule = restartRuleOf(template, container);
          const own = recordStartFailure(recordOf(record, name), failure, rule, times);
          const containers = new Map(record.containers).set(name, own);
          records.set(outcome.taskId, { ...record, containers });
          break;
        }
        const termination = { cause: "start_failed", failure, uptimeMs: 0 } as const;
        records.set(
          outcome.taskId,
          recordTermination(record, template, termination, clock.monotonic()),
        );
        break;
      }
      case "ended":
        break;
    }
    this.#records = records;
    this.#controller.wake();
  }
}
