// Accumulates the changes of one scheduling pass into an `update_tasks` command.

import {
  type NodeId,
  type ServiceKey,
  serviceKey,
  splitServiceKey,
  type TaskId,
} from "../lib/index.ts";
import { reportedFailure } from "../model/reasons/failure.ts";
import type { TaskFailure } from "../model/reasons/schemas.ts";
import type { StopCause } from "../model/reasons/stop-cause.ts";
import type { StoredFailure } from "../model/reasons/stored-failure.ts";
import type { TaskTemplate } from "../model/spec/index.ts";
import {
  type Command,
  compareText,
  type RolloutChange,
  type RolloutState,
  type RunChange,
  type Service,
  type Task,
  type TaskResult,
  type TaskStatus,
  type TrafficSwitch,
  tasksOnNode,
  templateResources,
} from "../model/state/index.ts";
import type { DataProgress, ReleaseFailure } from "../model/state/releases/release-commands.ts";
import {
  recordResultFailure,
  recordStop,
  wasStoppedAsFailed,
} from "../model/state/stored-reasons.ts";
import type { Explanations, PendingReplica } from "./explain/pending.ts";
import { type NodeUsage, NodeUsages } from "./placement/node-usage.ts";
import { SiblingCounts } from "./placement/sibling-counts.ts";
import { isUpToDate, type SchedulerView } from "./scheduler-view.ts";
import { lostCode } from "./stop-reasons.ts";

export type UpdateTasks = Extract<Command, { readonly kind: "update_tasks" }>;

/** Keeps log entries small. The next pass continues with the remaining changes. */
const maxChangesPerPlan = 500;
/** Failures quote output, so that fewer changes than that could exceed the size of an entry. */
const maxFailureBytesPerPlan = 128 * 2 ** 10;

const encoder = new TextEncoder();

type DraftOptions = {
  /** The usage of nodes before this plan, as far as it is already known. */
  readonly committedUsages?: ReadonlyMap<NodeId, NodeUsage>;
  /** Called at the first change to each service. */
  readonly onChange?: (service: ServiceKey) => void;
};

/** One service's tasks. Each list is a cache, dropped when one of its tasks changes. */
type ServiceTasks = {
  readonly byId: Map<TaskId, Task>;
  sorted: readonly Task[] | undefined;
  stopped: readonly Task[] | undefined;
  /** Updated with each change, since every placement needs it. */
  siblings?: SiblingCounts;
  /** Includes those of the tasks that this plan has deleted. */
  revisions?: Set<number>;
};

/** A plan under construction: its changes, and the tasks as they will be once it is applied. */
export class PlanDraft {
  readonly view: SchedulerView;
  readonly #usages: NodeUsages;
  readonly #onChange: DraftOptions["onChange"];
  readonly #newTaskId: () => TaskId;
  /** Has only the services that this plan has looked at. */
  readonly #tasksByService = new Map<ServiceKey, ServiceTasks>();
  readonly #create: Task[] = [];
  readonly #stop: UpdateTasks["stop"][number][] = [];
  readonly #forget: TaskId[] = [];
  readonly #rollouts: RolloutChange[] = [];
  readonly #runs: { readonly service: ServiceKey; readonly change: RunChange }[] = [];
  readonly #results: { readonly id: TaskId; readonly result: TaskResult }[] = [];
  readonly #remove: ServiceKey[] = [];
  readonly #touched = new Set<ServiceKey>();
  readonly #explanations = new Map<ServiceKey, PendingReplica[]>();
  readonly #delayedUntilMs = new Map<ServiceKey, number>();
  readonly #traffic: TrafficSwitch[] = [];
  readonly #doneMembers: ServiceKey[] = [];
  readonly #dataEvents = new Map<ServiceKey, DataProgress["event"]>();
  /** By namespace and number. Only the first failure of a release counts. */
  readonly #releaseFailures = new Map<string, ReleaseFailure>();
  /** The services that go back with their release, and so must not begin in the same entry. */
  readonly #reverted = new Set<ServiceKey>();
  /** The active task filter, if any. */
  #filter: ((task: Task) => boolean) | undefined;
  #nextWakeMs: number | undefined;
  #maxChanges = maxChangesPerPlan;
  #failureBytes = 0;

  constructor(view: SchedulerView, newTaskId: () => TaskId, options: DraftOptions = {}) {
    this.view = view;
    this.#newTaskId = newTaskId;
    this.#usages = new NodeUsages(view, options.committedUsages);
    this.#onChange = options.onChange;
  }

  get usages(): NodeUsages {
    this.view.dependOnEverything();
    return this.#usages;
  }

  get changedServices(): ReadonlySet<ServiceKey> {
    return this.#touched;
  }

  get explanations(): Explanations {
    return this.#explanations;
  }

  get isFull(): boolean {
    return this.#changes >= this.#maxChanges || this.isFullOfFailures;
  }

  /** If so, further failed tasks wait for the next plan, and so does the rest of their service. */
  get isFullOfFailures(): boolean {
    return this.#failureBytes >= maxFailureBytesPerPlan;
  }

  get #changes(): number {
    return this.#create.length + this.#stop.length + this.#forget.length + this.#results.length;
  }

  /** Makes the plan full after at most this many further changes. Replaces an earlier limit. */
  limitChanges(count: number): void {
    this.#maxChanges = Math.min(maxChangesPerPlan, this.#changes + count);
  }

  /**
   * Runs `action` with only the matching tasks visible. A blue-green update uses this to plan each
   * revision as if it were the whole service.
   */
  withFilter(filter: (task: Task) => boolean, action: () => void): void {
    const before = this.#filter;
    this.#filter = filter;
    try {
      action();
    } finally {
      this.#filter = before;
    }
  }

  /** All tasks of one service, stopped ones included, ordered by slot, then id. */
  tasksOf(service: ServiceKey): readonly Task[] {
    const tasks = this.allTasksOf(service);
    return this.#filter === undefined ? tasks : tasks.filter(this.#filter);
  }

  /** Like {@link tasksOf}, but ignores the filter. */
  allTasksOf(service: ServiceKey): readonly Task[] {
    const tasks = this.#load(service);
    tasks.sorted ??= [...tasks.byId.values()].sort(
      (a, b) => a.slot - b.slot || compareText(a.id, b.id),
    );
    return tasks.sorted;
  }

  /** Ignores the filter. Cheaper than {@link allTasksOf}, which sorts again after each change. */
  hasTask(service: ServiceKey, test: (task: Task) => boolean): boolean {
    return this.#load(service).byId.values().some(test);
  }

  /** If not, all tasks of the service are up to date. It does not visit them. */
  mayHaveOutdatedTasks(key: ServiceKey, service: Service): boolean {
    const tasks = this.#load(key);
    tasks.revisions ??= new Set(tasks.byId.values().map(({ revision }) => revision));
    return tasks.revisions.values().some((revision) => !isUpToDate(service, revision));
  }

  /** The stopped tasks of one service, ordered by slot, then id. */
  stoppedTasks(service: ServiceKey): readonly Task[] {
    const tasks = this.#load(service);
    tasks.stopped ??= this.allTasksOf(service).filter(({ desired }) => desired === "stopped");
    return this.#filter === undefined ? tasks.stopped : tasks.stopped.filter(this.#filter);
  }

  /** The tasks of all services on a node, stopped ones included. */
  tasksOnNode(nodeId: NodeId): readonly Task[] {
    const committed = tasksOnNode(this.view.state, nodeId);
    return [...committed, ...this.#create.filter((task) => task.nodeId === nodeId)]
      .map((task) =>
        this.#touched.has(task.service)
          ? this.#load(task.service).byId.get(task.id)
          : this.view.withCorrectTimes(task),
      )
      .filter((task) => task !== undefined);
  }

  /** Counts a service's desired-running tasks per node, excluding the `leaving` ones. */
  countSiblings(service: ServiceKey, leaving: ReadonlySet<TaskId>): ReadonlyMap<NodeId, number> {
    const tasks = this.#load(service);
    if (!tasks.siblings?.isFor(leaving, this.#filter))
      tasks.siblings = new SiblingCounts(tasks.byId.values(), leaving, this.#filter);
    return tasks.siblings.copy();
  }

  runningTasks(service: ServiceKey): readonly Task[] {
    return this.tasksOf(service).filter((task) => task.desired === "running");
  }

  /** The tasks that should run and have no result yet. */
  activeTasks(service: ServiceKey): readonly Task[] {
    return this.runningTasks(service).filter((task) => task.result === undefined);
  }

  create(
    fields: Omit<Task, "id" | "desired" | "createdAtMs" | "createdAtIndex" | "result">,
    template: TaskTemplate,
  ): Task {
    const task: Task = {
      ...fields,
      id: this.#newTaskId(),
      desired: "running",
      createdAtMs: this.view.now,
    };
    this.#create.push(task);
    this.#put(task);
    this.usages.add(task, templateResources(template));
    this.usages.addVolumes(task, template);
    this.#touch(task.service);
    return task;
  }

  stop(task: Task, cause: StopCause, failure?: TaskFailure): void {
    // A job's anonymous volumes are removed with its task.
    const leavesVolumes = task.run === undefined && this.view.status(task)?.holdsVolumes === true;
    const stop = recordStop(cause, { failure, leavesVolumes });
    const { reason, record } = stop;
    this.#stop.push({ id: task.id, ...stop });
    this.#put({
      ...task,
      desired: "stopped",
      stopReason: reason,
      ...(record && { stopRecord: record }),
    });
    this.#countFailure(record?.failure);
    this.#touch(task.service);
  }

  /** Whether a task is stopped once this plan is applied. */
  stops({ service, id }: Task): boolean {
    return this.#load(service).byId.get(id)?.desired !== "running";
  }

  /** Stops an unreachable task, which may or may not still be running. */
  stopLost(task: Task): void {
    this.stop(task, { code: lostCode(this.view, task) });
  }

  /** Records the result that a task's node reported. The task never starts again. */
  finish(task: Task, status: TaskStatus): void {
    const { phase, exitCode, sinceMs } = status;
    const recorded = recordResultFailure(reportedFailure(status));
    const outcome = phase === "completed" ? "succeeded" : "failed";
    const code = exitCode === undefined ? {} : { exitCode };
    const result = { outcome, ...code, ...recorded, atMs: sinceMs } as const;
    this.#results.push({ id: task.id, result });
    this.#put({ ...task, result });
    this.#countFailure(recorded.failure);
    this.#touch(task.service);
  }

  changeRun(service: ServiceKey, change: RunChange): void {
    this.#runs.push({ service, change });
    if (change.kind === "end") this.#countFailure(change.failure);
    this.#touch(service);
  }

  /** Removes a service, which also stops its tasks. */
  remove(service: ServiceKey): void {
    this.#remove.push(service);
    this.#touch(service);
  }

  forget(task: Task): void {
    this.#forget.push(task.id);
    const tasks = this.#load(task.service);
    tasks.siblings?.replace(tasks.byId.get(task.id), undefined);
    tasks.byId.delete(task.id);
    tasks.sorted = undefined;
    tasks.stopped = undefined;
    this.#touch(task.service);
  }

  setRollout(
    service: ServiceKey,
    state: RolloutState,
    more: Pick<RolloutChange, "cause" | "promoted" | "progress" | "forgivenRestarts"> = {},
  ): void {
    this.#rollouts.push({ service, state, ...more, atMs: this.view.now });
    this.#touch(service);
  }

  /** Reports that a service has completed its part of its release. */
  finishMember(service: ServiceKey): void {
    this.#doneMembers.push(service);
    this.#touch(service);
  }

  reportData(service: ServiceKey, event: DataProgress["event"]): void {
    this.#dataEvents.set(service, event);
    this.#touch(service);
  }

  failRelease(failure: ReleaseFailure): void {
    const { namespace } = splitServiceKey(failure.service);
    const id = `${namespace} ${failure.release}`;
    if (this.#releaseFailures.has(id)) return;
    this.#releaseFailures.set(id, failure);
    this.#touch(failure.service);
    for (const name of failure.revert) {
      this.#reverted.add(serviceKey(namespace, name));
      this.#touch(serviceKey(namespace, name));
    }
  }

  /** Switches all traffic to this revision once the plan is committed. */
  switchTraffic(service: ServiceKey, revision: number): void {
    this.#traffic.push({ service, revision, atMs: this.view.now });
    this.#touch(service);
  }

  explain(pending: PendingReplica): void {
    const known = this.#explanations.get(pending.service);
    if (known === undefined) this.#explanations.set(pending.service, [pending]);
    else known.push(pending);
    if (pending.retryAtMs !== undefined) this.wakeAt(pending.retryAtMs);
  }

  /** Records that an update is waiting for its `delay`. No replica is pending meanwhile. */
  delayUpdate(service: ServiceKey, untilMs: number): void {
    this.#delayedUntilMs.set(service, untilMs);
    this.wakeAt(untilMs);
  }

  /** Requests another pass at that time, even if nothing changes. */
  wakeAt(timeMs: number): void {
    if (this.view.hasPassed(timeMs)) return;
    this.#nextWakeMs = Math.min(timeMs, this.#nextWakeMs ?? timeMs);
  }

  /** Returns the earliest time requested since the last call. */
  takeWakeMs(): number | undefined {
    const timeMs = this.#nextWakeMs;
    this.#nextWakeMs = undefined;
    return timeMs;
  }

  outcome(): {
    readonly command: UpdateTasks | undefined;
    readonly explanations: Explanations;
    readonly delayedUntilMs?: ReadonlyMap<ServiceKey, number>;
    readonly nextWakeMs?: number;
  } {
    return {
      command: this.#touched.size === 0 ? undefined : this.#command(),
      explanations: this.#explanations,
      ...(this.#delayedUntilMs.size === 0 ? {} : { delayedUntilMs: this.#delayedUntilMs }),
      ...(this.#nextWakeMs === undefined ? {} : { nextWakeMs: this.#nextWakeMs }),
    };
  }

  #command(): UpdateTasks {
    const basedOn: Record<string, number> = {};
    for (const key of [...this.#touched].sort(compareText)) {
      // A removed service has no version to check.
      const service: Service | undefined = this.view.service(key);
      if (service !== undefined) basedOn[key] = service.version;
    }
    const proceeds = ({ service }: { readonly service: ServiceKey }) =>
      !this.#reverted.has(service);
    const traffic = this.#traffic.filter(proceeds);
    const runs = this.#runs.filter(proceeds);
    const failures = [...this.#releaseFailures.values()];
    const data = Array.from(this.#dataEvents, ([service, event]) => ({ service, event }));
    const releases = {
      done: this.#doneMembers,
      failures,
      ...(data.length > 0 && { data }),
      atMs: this.view.untrackedNow,
    };
    return {
      kind: "update_tasks",
      basedOn,
      create: this.#create.filter(proceeds),
      stop: this.#listStops(),
      forget: this.#forget,
      rollouts: this.#rollouts.filter(proceeds),
      ...(traffic.length === 0 ? {} : { traffic }),
      ...(runs.length === 0 ? {} : { runs }),
      ...(releases.done.length + failures.length + data.length === 0 ? {} : { releases }),
      ...(this.#results.length === 0 ? {} : { results: this.#results }),
      ...(this.#remove.length === 0 ? {} : { remove: this.#remove }),
    };
  }

  /** A service that goes back keeps its tasks for now, except those that have failed. */
  #listStops(): UpdateTasks["stop"] {
    const kept = new Set<TaskId>();
    for (const service of this.#reverted) {
      for (const task of this.#load(service).byId.values()) {
        if (!wasStoppedAsFailed(task)) kept.add(task.id);
      }
    }
    return this.#stop.filter(({ id }) => !kept.has(id));
  }

  #load(service: ServiceKey): ServiceTasks {
    this.view.dependOnService(service);
    return this.#tasksByService.getOrInsertComputed(service, () => {
      const sorted = this.view.committedTasks(service);
      return { byId: new Map(sorted.map((task) => [task.id, task])), sorted, stopped: undefined };
    });
  }

  #put(task: Task): void {
    const tasks = this.#load(task.service);
    tasks.siblings?.replace(tasks.byId.get(task.id), task);
    tasks.revisions?.add(task.revision);
    tasks.byId.set(task.id, task);
    tasks.sorted = undefined;
    if (task.desired === "stopped") tasks.stopped = undefined;
  }

  #countFailure(failure: StoredFailure | null | undefined): void {
    if (failure) this.#failureBytes += encoder.encode(JSON.stringify(failure)).length;
  }

  #touch(service: ServiceKey): void {
    if (!this.#touched.has(service)) this.#onChange?.(service);
    this.#touched.add(service);
  }
}

/** Counts tasks per node. */
export function countByNode(tasks: readonly Task[]): ReadonlyMap<NodeId, number> {
  const counts = new Map<NodeId, number>();
  for (const task of tasks) counts.set(task.nodeId, (counts.get(task.nodeId) ?? 0) + 1);
  return counts;
}
