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
import { type ActionOutcome, ActionRunner } from "./action-runner.ts";
import type { Agent, AgentOptions } from "./agent.ts";
import { ContainerWatch } from "./container-watch.ts";
import { withMachineShare } from "./limits/machine-share.ts";
import { OwnTasks } from "./own-tasks.ts";
import { type NodePlan, planNode } from "./plan-node.ts";
import { reportTasks } from "./report.ts";
import type { Container } from "./runtime/index.ts";
import { newTaskRecord, recordEnd, recordRunning, type TaskRecord } from "./task-record.ts";

/**
 * Engine events report changes, so resyncs can be rare. Listing is the main cost of an idle agent.
 */
const resyncMs = 30_000;
const retryMaxMs = 5_000;
/** Longer than the outage of an engine that is restarting or very busy. */
const engineSilenceMs = 15_000;

/**
 * Starts the agent, which keeps this node's containers in the desired state until it is disposed.
 */
export async function startAgent(options: AgentOptions): Promise<Agent> {
  return new RunningAgent(options);
}

/** The latest container listing from the engine. */
type Look = {
  readonly containers: readonly Container[];
  /**
   * Tasks with an action in flight during the listing, which may therefore miss their containers.
   */
  readonly changing: ReadonlySet<TaskId>;
};

class RunningAgent implements Agent {
  readonly #options: AgentOptions;
  readonly #statuses = new Cell<readonly TaskStatus[]>([]);
  readonly #hasLooked = new Cell(false);
  readonly #isEngineAway = new Cell(false);
  readonly #isEngineSilent = new Cell(false);
  readonly #controller: Controller;
  readonly #own: OwnTasks;
  readonly #watch: ContainerWatch;
  readonly #actions: ActionRunner;
  #records: ReadonlyMap<TaskId, TaskRecord> = new Map();
  #seen: Look = { containers: [], changing: new Set() };
  /** Monotonic time at which the engine stopped responding. */
  #silentSinceMs: number | undefined;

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
    this.#own = new OwnTasks(self, options.state);
    this.#watch = new ContainerWatch(options, this.#own, {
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
      run: withMachineShare(runtime, (request, wanted) => {
        this.#watch.limits.beforeStart(request);
        return options.run?.(request, wanted) ?? runtime.run(request, wanted);
      }),
      onIncident,
      ensureImage: options.ensureImage,
      clock,
      logger,
      self,
      clusterId: () => (typeof clusterId === "string" ? clusterId : clusterId.get()),
      saveState,
      onProgress: () => this.#publish(),
      onDone: (outcome) => this.#note(outcome),
      signal: this.#controller.signal,
    });
  }

  get statuses(): ReadableCell<readonly TaskStatus[]> {
    return this.#statuses;
  }

  get containers(): readonly Container[] {
    return this.#seen.containers;
  }

  get hasLooked(): ReadableCell<boolean> {
    return this.#hasLooked;
  }

  get isEngineAway(): ReadableCell<boolean> {
    return this.#isEngineAway;
  }

  get isEngineSilent(): ReadableCell<boolean> {
    return this.#isEngineSilent;
  }

  #startController(): Controller {
    const { state, saveState, runtime, isSettled, drainChanged, fencedOff, clock, logger } =
      this.#options;
    // The state changes with every Raft log entry, but this node's tasks rarely do.
    const ownTasks = filterChanges([state], () => {
      const tasks = this.#own.changed();
      if (tasks === undefined) return false;
      // Cancel now: the next pass may have to wait for the engine.
      this.#actions.keep(tasks);
      // Every action waits for the state to be persisted, so start that early.
      saveState().catch(() => undefined);
      return true;
    });
    const containers: Watchable = {
      subscribe: (wake) =>
        runtime.subscribe((alarm) => {
          if (alarm !== undefined) this.#watch.limits.alarm(alarm);
          // An event means that the engine is back. Skip the backoff, during which its tasks could
          // be rescheduled.
          if (this.#isEngineAway.get()) this.#controller.retryNow();
          wake();
        }),
    };
    return startController({
      watch: [ownTasks, containers, isSettled, drainChanged, ...(fencedOff ? [fencedOff] : [])],
      reconcile: ({ signal }) => this.#reconcile(signal),
      resyncMs,
      retryMaxMs,
      failureMessage: "agent pass failed",
      clock,
      logger,
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
    await Promise.all([this.#watch[Symbol.asyncDispose](), this.#actions.finished()]);
  }

  /**
   * Runs one pass: list, plan, act, report. Actions outlive the pass and trigger the next when they
   * finish.
   */
  async #reconcile(signal: AbortSignal): Promise<void> {
    const { isSettled, clock } = this.#options;
    // Read before listing: an action that is in flight now can make the listing stale.
    const changing = this.#actions.busy();
    const containers = await this.#watch.examine(await this.#list(signal), signal);
    this.#seen = { containers, changing };
    this.#own.refresh();
    this.#actions.keep(this.#own.tasks);
    this.#watch.check(containers);
    const plan = this.#plan();
    this.#records = plan.records;
    if (isSettled.get()) for (const action of plan.actions) this.#actions.run(action);
    this.#publish();
    // Clear these only after publishing, because containers may have exited during the outage.
    this.#isEngineSilent.set(false);
    this.#isEngineAway.set(false);
    this.#hasLooked.set(true);
    if (plan.nextWakeMs !== undefined)
      this.#controller.wakeAfter(plan.nextWakeMs - clock.monotonic());
  }

  async #list(signal: AbortSignal): Promise<readonly Container[]> {
    const { runtime, clock } = this.#options;
    const from = clock.monotonic();
    try {
      const containers = await runtime.list({ signal });
      this.#silentSinceMs = undefined;
      return containers;
    } catch (error) {
      if (signal.aborted) throw error;
      this.#isEngineAway.set(true);
      this.#silentSinceMs ??= from;
      const isLong = clock.monotonic() - this.#silentSinceMs >= engineSilenceMs;
      if (isLong) this.#isEngineSilent.set(true);
      throw error;
    }
  }

  #plan(): NodePlan {
    const { drained, fencedOff, isSettled, clock } = this.#options;
    const mayAct = isSettled.get();
    return planNode({
      tasks: this.#own.tasks,
      templateOf: (task) => this.#own.templateOf(task),
      containers: this.#seen.containers,
      records: this.#records,
      // Unhealthy containers are restarted. Ignore health until the agent may act, since they may
      // recover by then.
      healthOf: (containerId) => (mayAct ? this.#watch.healthOf(containerId) : undefined),
      lastOutputOf: (containerId) => this.#watch.lastOutput.of(containerId),
      isDrained: drained,
      isFencedOff: (task) => fencedOff?.get().has(task.id) ?? false,
      busy: this.#seen.changing,
      now: clock.now(),
      monotonicMs: clock.monotonic(),
    });
  }

  #publish(): void {
    const next = reportTasks({
      tasks: this.#own.tasks,
      containers: this.#seen.containers,
      isChanging: (taskId) => this.#seen.changing.has(taskId),
      records: this.#records,
      activityOf: (taskId) => this.#actions.activityOf(taskId),
      healthOf: (id) => this.#watch.healthOf(id) ?? this.#watch.networks.healthOf(id),
      throttledPercentOf: (id) => this.#watch.limits.throttledPercentOf(id),
      networkOf: (taskId) => this.#watch.networks.of(taskId),
      templateOf: (task) => this.#own.templateOf(task),
      previous: this.#statuses.get(),
      now: this.#options.clock.now(),
      monotonicMs: this.#options.clock.monotonic(),
    });
    if (!sameValue(next, this.#statuses.get())) this.#statuses.set(next);
  }

  #note(outcome: ActionOutcome): void {
    const { clock } = this.#options;
    const record = this.#records.get(outcome.taskId) ?? newTaskRecord;
    const records = new Map(this.#records);
    switch (outcome.kind) {
      case "started": {
        const running = { id: outcome.containerId, startedAtMs: clock.now() };
        if (outcome.isMain) records.set(outcome.taskId, recordRunning(record, running));
        break;
      }
      case "start_failed": {
        const { template, failure } = outcome;
        const end = { cause: "start_failed", failure, workedForMs: 0 } as const;
        records.set(outcome.taskId, recordEnd(record, template, end, clock.monotonic()));
        break;
      }
      case "ended":
        break;
    }
    this.#records = records;
    this.#controller.wake();
  }
}
