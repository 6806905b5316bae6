// Accumulates the changes of one scheduling pass into an `update_tasks` command.

import type { NodeId, ServiceKey, TaskId } from "../lib/index.ts";
import { reportedFailure } from "../model/reasons/failure.ts";
import { encodeStoredFailure } from "../model/reasons/legacy/state.ts";
import type { TaskTemplate } from "../model/spec/index.ts";
import type {
  Command,
  RolloutChange,
  RolloutState,
  RunChange,
  Service,
  Task,
  TaskResult,
  TaskStatus,
  TrafficSwitch,
} from "../model/state/index.ts";
import { compareText, templateResources } from "../model/state/index.ts";
import type { Explanations, PendingReplica } from "./explain/pending.ts";
import { NodeUsages } from "./placement/node-usage.ts";
import type { SchedulerView } from "./scheduler-view.ts";
import { withVolumesLeft } from "./stop-reasons.ts";

export type UpdateTasks = Extract<Command, { readonly kind: "update_tasks" }>;

/** Keeps log entries small. The next pass continues with the remaining changes. */
const maxChangesPerPlan = 500;

/** A plan under construction: its changes, and the tasks as they will be once it is applied. */
export class PlanDraft {
  readonly view: SchedulerView;
  readonly usages: NodeUsages;
  readonly #newTaskId: () => TaskId;
  readonly #tasksByService = new Map<ServiceKey, Map<TaskId, Task>>();
  /** Cache of sorted lists, invalidated when a task of the service changes. */
  readonly #sorted = new Map<ServiceKey, readonly Task[]>();
  /** Stopped tasks by service. They are few, but read at every placement. */
  readonly #stopped = new Map<ServiceKey, Map<TaskId, Task>>();
  readonly #create: Task[] = [];
  readonly #stop: { readonly id: TaskId; readonly reason: string }[] = [];
  readonly #forget: TaskId[] = [];
  readonly #rollouts: RolloutChange[] = [];
  readonly #runs: { readonly service: ServiceKey; readonly change: RunChange }[] = [];
  readonly #results: { readonly id: TaskId; readonly result: TaskResult }[] = [];
  readonly #remove: ServiceKey[] = [];
  readonly #touched = new Set<ServiceKey>();
  /** Built lazily, since most plans do not need it. */
  #byNode: Map<NodeId, Map<TaskId, Task>> | undefined;
  readonly #explanations = new Map<ServiceKey, PendingReplica[]>();
  readonly #delayedUntilMs = new Map<ServiceKey, number>();
  readonly #traffic: TrafficSwitch[] = [];
  /** The active task filter, if any. */
  #filter: ((task: Task) => boolean) | undefined;
  #nextWakeMs: number | undefined;

  constructor(view: SchedulerView, newTaskId: () => TaskId) {
    this.view = view;
    this.#newTaskId = newTaskId;
    this.usages = new NodeUsages(view);
    for (const task of view.state.tasks.values()) this.#put(task);
  }

  get isFull(): boolean {
    const changes =
      this.#create.length + this.#stop.length + this.#forget.length + this.#results.length;
    return changes >= maxChangesPerPlan;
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
    const known = this.#sorted.get(service);
    if (known !== undefined) return known;
    const tasks = [...(this.#tasksByService.get(service)?.values() ?? [])];
    tasks.sort((a, b) => a.slot - b.slot || compareText(a.id, b.id));
    this.#sorted.set(service, tasks);
    return tasks;
  }

  /** The stopped tasks of one service, ordered by slot, then id. */
  stoppedTasks(service: ServiceKey): readonly Task[] {
    const filter = this.#filter ?? (() => true);
    const tasks = [...(this.#stopped.get(service)?.values() ?? [])].filter(filter);
    return tasks.sort((a, b) => a.slot - b.slot || compareText(a.id, b.id));
  }

  /** The tasks of all services on a node, stopped ones included. */
  tasksOnNode(nodeId: NodeId): readonly Task[] {
    if (this.#byNode === undefined) {
      this.#byNode = new Map();
      for (const tasks of this.#tasksByService.values()) {
        for (const task of tasks.values()) this.#putOnNode(this.#byNode, task);
      }
    }
    return [...(this.#byNode.get(nodeId)?.values() ?? [])];
  }

  /** Counts a service's desired-running tasks per node, excluding the `leaving` ones. */
  countSiblings(service: ServiceKey, leaving: ReadonlySet<TaskId>): ReadonlyMap<NodeId, number> {
    const counts = new Map<NodeId, number>();
    for (const task of this.#tasksByService.get(service)?.values() ?? []) {
      if (task.desired !== "running" || leaving.has(task.id)) continue;
      if (this.#filter !== undefined && !this.#filter(task)) continue;
      counts.set(task.nodeId, (counts.get(task.nodeId) ?? 0) + 1);
    }
    return counts;
  }

  runningTasks(service: ServiceKey): readonly Task[] {
    return this.tasksOf(service).filter((task) => task.desired === "running");
  }

  /** The tasks that should run and have no result yet. */
  activeTasks(service: ServiceKey): readonly Task[] {
    return this.runningTasks(service).filter((task) => task.result === undefined);
  }

  /** The keys of all services that have tasks, existing or removed. */
  serviceKeys(): readonly ServiceKey[] {
    return [...this.#tasksByService.keys()].sort(compareText);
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
    this.#touched.add(task.service);
    return task;
  }

  stop(task: Task, cause: string): void {
    // A job's anonymous volumes are removed with its task.
    const leavesVolumes = task.run === undefined && this.view.status(task)?.holdsVolumes === true;
    const reason = leavesVolumes ? withVolumesLeft(cause) : cause;
    this.#stop.push({ id: task.id, reason });
    this.#put({ ...task, desired: "stopped", stopReason: reason });
    this.#touched.add(task.service);
  }

  /** Stops an unreachable task, which may or may not still be running. */
  stopLost(task: Task): void {
    this.stop(task, `Its ${this.view.lostComponent(task)} was lost.`);
  }

  /** Records the result that a task's node reported. The task never starts again. */
  finish(task: Task, status: TaskStatus): void {
    const { phase, exitCode, sinceMs } = status;
    const message = encodeStoredFailure(reportedFailure(status));
    const outcome = phase === "completed" ? "succeeded" : "failed";
    const code = exitCode === undefined ? {} : { exitCode };
    const result = { outcome, ...code, message, atMs: sinceMs } as const;
    this.#results.push({ id: task.id, result });
    this.#put({ ...task, result });
    this.#touched.add(task.service);
  }

  changeRun(service: ServiceKey, change: RunChange): void {
    this.#runs.push({ service, change });
    this.#touched.add(service);
  }

  /** Removes a service, which also stops its tasks. */
  remove(service: ServiceKey): void {
    this.#remove.push(service);
    this.#touched.add(service);
  }

  forget(task: Task): void {
    this.#forget.push(task.id);
    this.#tasksByService.get(task.service)?.delete(task.id);
    this.#stopped.get(task.service)?.delete(task.id);
    this.#sorted.delete(task.service);
    this.#byNode?.get(task.nodeId)?.delete(task.id);
    this.#touched.add(task.service);
  }

  setRollout(
    service: ServiceKey,
    state: RolloutState,
    more: Pick<RolloutChange, "cause" | "promoted" | "forgivenRestarts"> = {},
  ): void {
    this.#rollouts.push({ service, state, ...more, atMs: this.view.now });
    this.#touched.add(service);
  }

  /** Switches all traffic to this revision once the plan is committed. */
  switchTraffic(service: ServiceKey, revision: number): void {
    this.#traffic.push({ service, revision, atMs: this.view.now });
    this.#touched.add(service);
  }

  explain(pending: PendingReplica): void {
    const known = this.#explanations.get(pending.service);
    if (known === undefined) this.#explanations.set(pending.service, [pending]);
    else known.push(pending);
  }

  /** Records that an update is waiting for its `delay`. No replica is pending meanwhile. */
  delayUpdate(service: ServiceKey, untilMs: number): void {
    this.#delayedUntilMs.set(service, untilMs);
    this.wakeAt(untilMs);
  }

  /** Requests another pass at that time, even if nothing changes. */
  wakeAt(timeMs: number): void {
    if (timeMs <= this.view.now) return;
    this.#nextWakeMs = Math.min(timeMs, this.#nextWakeMs ?? timeMs);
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
      const service: Service | undefined = this.view.state.services.get(key);
      if (service !== undefined) basedOn[key] = service.version;
    }
    return {
      kind: "update_tasks",
      basedOn,
      create: this.#create,
      stop: this.#stop,
      forget: this.#forget,
      rollouts: this.#rollouts,
      ...(this.#traffic.length === 0 ? {} : { traffic: this.#traffic }),
      ...(this.#runs.length === 0 ? {} : { runs: this.#runs }),
      ...(this.#results.length === 0 ? {} : { results: this.#results }),
      ...(this.#remove.length === 0 ? {} : { remove: this.#remove }),
    };
  }

  #put(task: Task): void {
    this.#sorted.delete(task.service);
    if (task.desired === "stopped") {
      const stopped = this.#stopped.get(task.service) ?? new Map<TaskId, Task>();
      this.#stopped.set(task.service, stopped.set(task.id, task));
    }
    const tasks = this.#tasksByService.get(task.service);
    if (tasks === undefined) this.#tasksByService.set(task.service, new Map([[task.id, task]]));
    else tasks.set(task.id, task);
    if (this.#byNode !== undefined) this.#putOnNode(this.#byNode, task);
  }

  #putOnNode(byNode: Map<NodeId, Map<TaskId, Task>>, task: Task): void {
    const tasks = byNode.get(task.nodeId);
    if (tasks === undefined) byNode.set(task.nodeId, new Map([[task.id, task]]));
    else tasks.set(task.id, task);
  }
}

/** Counts tasks per node. */
export function countByNode(tasks: readonly Task[]): ReadonlyMap<NodeId, number> {
  const counts = new Map<NodeId, number>();
  for (const task of tasks) counts.set(task.nodeId, (counts.get(task.nodeId) ?? 0) + 1);
  return counts;
}
