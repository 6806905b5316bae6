import type { ClusterState, Observations, Task, TaskStatus } from "../cluster/index.ts";
import { sameValue } from "../cluster/index.ts";
import {
  Cell,
  type Clock,
  type Logger,
  messageOf,
  type NodeId,
  type ReadableCell,
  runReconcileLoop,
  type TaskId,
  Wakeup,
} from "../kernel/index.ts";
import type { Container, ContainerRuntime } from "../runtime/index.ts";
import { type ActionOutcome, ActionRunner } from "./action-runner.ts";
import { expectationOf } from "./expectation.ts";
import type { ContainerHealth, Probes } from "./health.ts";
import { HealthMonitor } from "./health-monitor.ts";
import type { Incident } from "./incident.ts";
import { LastOutput } from "./last-output.ts";
import { LimitWatch, type LimitWatchOptions } from "./limit-watch.ts";
import { withMachineShare } from "./machine-share.ts";
import { NetworkWatch } from "./network-watch.ts";
import type { Notes } from "./notes.ts";
import { OwnTasks } from "./own-tasks.ts";
import { type NodePlan, planNode } from "./plan-node.ts";
import { reportTasks } from "./report.ts";
import type { SocketLook } from "./sockets.ts";
import { StartHooks } from "./start-hooks.ts";
import { newTaskRecord, recordEnd, recordRunning, type TaskRecord } from "./task-record.ts";

/** Events tell of what changes; to list many containers for nothing is what an idle agent costs. */
const resyncMs = 30_000;
const retryMaxMs = 5_000;
/** An engine that is restarted, or very busy, is away for less. */
const engineSilenceMs = 15_000;

export type AgentOptions = {
  readonly self: NodeId;
  /** Written into the labels of the containers. */
  readonly clusterId: ReadableCell<string> | string;
  readonly state: ReadableCell<ClusterState>;
  /** Resolves once the state as it is now will be known after a restart of this node. */
  readonly saveState: () => Promise<unknown>;
  readonly runtime: ContainerRuntime;
  /** Where more has to be seen to around the start of a container than the runtime does. */
  readonly run?: ContainerRuntime["run"];
  /** Where images come from elsewhere too than the runtime knows. */
  readonly ensureImage?: ContainerRuntime["ensureImage"];
  readonly probes: Probes;
  /** Absent: tasks are taken to listen on the ports that they declare. */
  readonly lookAtSockets?: () => SocketLook;
  readonly counters?: LimitWatchOptions["counters"];
  /** Which hooks have run, and which kills were told. Absent: the next agent does not know. */
  readonly notes?: { readonly hooks: Notes; readonly kills: Notes };
  readonly onIncident?: (incident: Incident) => void;
  /** Tells on which ports the tasks listen whose place one of this node takes. */
  readonly observations?: Pick<ReadableCell<Observations>, "get">;
  /** Until it is true containers are adopted and reported, but nothing is started or stopped. */
  readonly isSettled: ReadableCell<boolean>;
  /** Whether no request can reach the task any more, and those under way have ended. */
  readonly drained: (task: Task) => boolean;
  /** Tells when an answer of `drained` may have changed. */
  readonly drainChanged: Pick<ReadableCell<unknown>, "subscribe">;
  /** Whether another node may run the task by now. */
  readonly fencedOff?: ReadableCell<ReadonlySet<TaskId>>;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** A running agent. Disposing it leaves the containers running. */
export interface Agent extends AsyncDisposable {
  /** What this node has to say of its tasks. */
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
  /** Whether it has seen its containers: until then it knows of none, which says nothing. */
  readonly hasLooked: ReadableCell<boolean>;
  /** Whether the engine has not answered for long: what has ended cannot be started again. */
  readonly isEngineSilent: ReadableCell<boolean>;
}

/** Makes this node run what was agreed, for as long as it is not disposed. */
export async function startAgent(options: AgentOptions): Promise<Agent> {
  const agent = new RunningAgent(options);
  agent.start();
  return agent;
}

/** What the engine told last. */
type Look = {
  readonly containers: readonly Container[];
  /** Tasks that something was done to meanwhile: that a container is not among them says nothing. */
  readonly changing: ReadonlySet<TaskId>;
};

class RunningAgent implements Agent {
  readonly #options: AgentOptions;
  readonly #statuses = new Cell<readonly TaskStatus[]>([]);
  readonly #hasLooked = new Cell(false);
  readonly #isEngineSilent = new Cell(false);
  readonly #wakeup = new Wakeup();
  readonly #stopping = new AbortController();
  readonly #own: OwnTasks;
  readonly #health: HealthMonitor;
  readonly #hooks: StartHooks;
  readonly #limits: LimitWatch;
  readonly #networks: NetworkWatch;
  readonly #lastOutput: LastOutput;
  readonly #actions: ActionRunner;
  #records: ReadonlyMap<TaskId, TaskRecord> = new Map();
  #seen: Look = { containers: [], changing: new Set() };
  /** When it was found not to answer, monotonic, ms. */
  #silentSinceMs: number | undefined;
  #running: Promise<void> = Promise.resolve();
  #undo: readonly (() => void)[] = [];
  #timer: AbortController | undefined;

  constructor(options: AgentOptions) {
    this.#options = options;
    const { runtime, probes, clock, self, clusterId, saveState, logger } = options;
    this.#own = new OwnTasks(self, options.state);
    const onChange = () => {
      // Not only in the next pass: that one waits for the engine, which may not answer.
      this.#publish();
      this.#wakeup.wake();
    };
    this.#networks = new NetworkWatch({
      lookAtSockets: options.lookAtSockets,
      expectationOf: (each) =>
        expectationOf(each, options.state.get(), options.observations?.get()),
      clock,
      onChange: () => this.#publish(),
    });
    const beforeServing = (containerId: string) => this.#networks.refresh(containerId);
    this.#health = new HealthMonitor({ runtime, probes, clock, beforeServing, onChange });
    this.#lastOutput = new LastOutput({ runtime, clock });
    const { notes = { hooks: new Map(), kills: new Map() }, onIncident = () => undefined } =
      options;
    this.#hooks = new StartHooks({ runtime, clock, notes: notes.hooks, onChange });
    this.#limits = new LimitWatch({
      counters: options.counters,
      templateOf: (container) => this.#own.templateOfContainer(container),
      notes: notes.kills,
      clock,
      onIncident,
      onChange: () => this.#publish(),
    });
    this.#actions = new ActionRunner({
      runtime,
      run: withMachineShare(runtime, (request, wanted) => {
        this.#limits.beforeStart(request);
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
      signal: this.#stopping.signal,
    });
  }

  get statuses(): ReadableCell<readonly TaskStatus[]> {
    return this.#statuses;
  }

  get hasLooked(): ReadableCell<boolean> {
    return this.#hasLooked;
  }

  get isEngineSilent(): ReadableCell<boolean> {
    return this.#isEngineSilent;
  }

  start(): void {
    const { state, saveState, runtime, isSettled, drainChanged, fencedOff, clock, logger } =
      this.#options;
    const wake = () => this.#wakeup.wake();
    this.#undo = [
      // The state changes with every entry of the log, this node's tasks seldom.
      state.subscribe(() => {
        const tasks = this.#own.changed();
        if (tasks === undefined) return;
        // Not only in the next pass: that one may have to wait for the engine first.
        this.#actions.keep(tasks);
        // Each action waits for it: it is done by then if it begins now.
        saveState().catch(() => undefined);
        wake();
      }),
      runtime.subscribe((alarm) => {
        if (alarm !== undefined) this.#limits.alarm(alarm);
        wake();
      }),
      isSettled.subscribe(wake),
      drainChanged.subscribe(wake),
      ...(fencedOff === undefined ? [] : [fencedOff.subscribe(wake)]),
    ];
    this.#running = runReconcileLoop(
      this.#wakeup,
      {
        reconcile: ({ signal }) => this.#reconcile(signal),
        onError: (error, retryInMs) =>
          logger.warn({ error: messageOf(error), retryInMs }, "agent pass failed"),
        clock,
        resyncMs,
        retryMaxMs,
      },
      this.#stopping.signal,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const undo of this.#undo) undo();
    this.#stopping.abort();
    this.#timer?.abort();
    await this.#running;
    this.#hooks[Symbol.dispose]();
    this.#limits[Symbol.dispose]();
    await this.#actions.finished();
    await this.#health[Symbol.asyncDispose]();
    await this.#networks[Symbol.asyncDispose]();
  }

  /** One pass: look, plan, report, act. Actions go on after the pass; each wakes the next. */
  async #reconcile(signal: AbortSignal): Promise<void> {
    const { isSettled } = this.#options;
    this.#timer?.abort();
    // Before the look: what was under way then may have changed anything since.
    const changing = this.#actions.busy();
    const containers = this.#limits.watch(await this.#list(signal));
    await this.#lastOutput.read(containers, signal);
    await this.#networks.watch(containers);
    this.#seen = { containers, changing };
    this.#own.refresh();
    this.#actions.keep(this.#own.tasks);
    this.#hooks.watch(containers, (each) => this.#own.templateOfContainer(each)?.postStart);
    this.#health.watch(
      this.#own
        .healthTargets(containers)
        .filter(({ containerId }) => !this.#hooks.healthOf(containerId)),
    );
    const plan = this.#plan();
    this.#records = plan.records;
    if (isSettled.get()) for (const action of plan.actions) this.#actions.run(action);
    this.#publish();
    // Not sooner: what was reported before the silence may have ended in it.
    this.#isEngineSilent.set(false);
    this.#hasLooked.set(true);
    if (plan.nextWakeMs !== undefined) this.#wakeAt(plan.nextWakeMs);
  }

  async #list(signal: AbortSignal): Promise<readonly Container[]> {
    const { runtime, clock } = this.#options;
    const from = clock.monotonic();
    try {
      const containers = await runtime.list({ signal });
      this.#silentSinceMs = undefined;
      return containers;
    } catch (error) {
      this.#silentSinceMs ??= from;
      const isLong = clock.monotonic() - this.#silentSinceMs >= engineSilenceMs;
      if (isLong && !signal.aborted) this.#isEngineSilent.set(true);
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
      // What is unhealthy is restarted. While that has to wait, it may get well by itself.
      healthOf: (containerId) => (mayAct ? this.#healthOf(containerId) : undefined),
      lastOutputOf: (containerId) => this.#lastOutput.of(containerId),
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
      healthOf: (id) => this.#healthOf(id) ?? this.#networks.healthOf(id),
      throttledPercentOf: (id) => this.#limits.throttledPercentOf(id),
      networkOf: (taskId) => this.#networks.of(taskId),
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
        const { template, message } = outcome;
        const end = { cause: "start_failed", message, workedForMs: 0 } as const;
        records.set(outcome.taskId, recordEnd(record, template, end, clock.monotonic()));
        break;
      }
      case "ended":
        break;
    }
    this.#records = records;
    this.#wakeup.wake();
  }

  #healthOf(id: string): ContainerHealth | undefined {
    return this.#hooks.healthOf(id) ?? this.#limits.explain(id, this.#health.of(id));
  }

  /** Wakes the loop once at that monotonic time; the next pass undoes it. */
  #wakeAt(timeMs: number): void {
    const { clock } = this.#options;
    this.#timer = new AbortController();
    const ms = Math.max(1, timeMs - clock.monotonic());
    clock.sleep(ms, { signal: this.#timer.signal }).then(
      () => this.#wakeup.wake(),
      () => undefined,
    );
  }
}
