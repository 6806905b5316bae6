// Delays the start of a task after a reboot, an engine restart or the loss of a node, until the
// services that it depends on are up again, on any node.

import type { TaskId } from "../lib/index.ts";
import { conditionTexts } from "../model/reasons/codes.ts";
import type { TaskFailure } from "../model/reasons/schemas.ts";
import type { Task, TaskStatus } from "../model/state/index.ts";
import { noObservations } from "../model/state/observations.ts";
import type { AgentOptions } from "./agent.ts";
import type { NodeAction } from "./node-plan.ts";
import type { Container } from "./runtime/index.ts";
import { isRunning, type TaskRecord } from "./task-record.ts";
import {
  listUnreadyDependencies,
  replacesLostTask,
  type UnreadyDependency,
} from "./unready-dependencies.ts";

/** How long a task waits for a dependency that is not starting. Its host may still be booting. */
export const absentDependencyWaitMs = 120_000;
/** How long a task waits in all, as for a database that replays its log. */
export const startingDependencyWaitMs = 600_000;

type Options = Pick<AgentOptions, "self" | "state" | "observations" | "clock" | "onIncident">;

type Pass = {
  readonly tasks: readonly Task[];
  readonly containers: readonly Container[];
  readonly records: ReadonlyMap<TaskId, TaskRecord>;
  readonly actions: readonly NodeAction[];
  /** The statuses as of this pass. The published ones may predate an engine restart. */
  readonly readStatuses: () => readonly TaskStatus[];
};

type Wait = {
  readonly task: Task;
  /** Monotonic time at which the task could first have started. */
  readonly sinceMs: number;
  readonly dependency: UnreadyDependency;
};

/** Every wait has a limit, so a dependency that never returns only delays the others. */
export class StartOrder {
  readonly #options: Options;
  /** The tasks that this node had when its daemon began to act. */
  #bootTasks: ReadonlySet<TaskId> | undefined;
  /** For each task that was free to start, the number of its interruptions at that time. */
  readonly #released = new Map<TaskId, number>();
  #waits: ReadonlyMap<TaskId, Wait> = new Map();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Returns the actions without the starts that have to wait. */
  update(pass: Pass): readonly NodeAction[] {
    const ids = new Set(pass.tasks.map(({ id }) => id));
    this.#bootTasks ??= ids;
    for (const id of this.#released.keys()) if (!ids.has(id)) this.#released.delete(id);
    const countInterruptions = (id: TaskId) => pass.records.get(id)?.history.interruptions ?? 0;
    for (const { taskId } of pass.containers.filter(isRunning))
      this.#released.getOrInsert(taskId, 0);

    const waits = new Map<TaskId, Wait>();
    let statuses: readonly TaskStatus[] | undefined;
    for (const action of pass.actions) {
      if (action.kind !== "start") continue;
      const { task } = action;
      const interruptions = countInterruptions(task.id);
      if (this.#isOrdered(task, interruptions)) {
        statuses ??= pass.readStatuses();
        const wait = this.#planWait(task, statuses);
        if (wait !== undefined) waits.set(task.id, wait);
      }
      if (!waits.has(task.id)) this.#released.set(task.id, interruptions);
    }
    this.#waits = waits;
    return pass.actions.filter(({ taskId }) => !waits.has(taskId));
  }

  /** Monotonic time at which the first wait reaches its limit. */
  get nextLimitMs(): number | undefined {
    const limits = [...this.#waits.values()].map(
      ({ sinceMs, dependency }) => sinceMs + maxWaitMs(dependency),
    );
    return limits.length === 0 ? undefined : Math.min(...limits);
  }

  /** Whether the dependency that a task waits for has changed its state since the last pass. */
  hasNews(statuses: readonly TaskStatus[]): boolean {
    return this.#waits.values().some(({ task, dependency }) => {
      const current = this.#listUnready(task, statuses).find(({ key }) => key === dependency.key);
      return current?.isStarting !== dependency.isStarting;
    });
  }

  /** Says in the status of a waiting task what it waits for, after why it has ended. */
  explain(status: TaskStatus): TaskStatus {
    const wait = this.#waits.get(status.taskId);
    if (wait === undefined) return status;
    const { name, condition } = wait.dependency;
    const failure: TaskFailure = {
      reason: "awaiting_dependency",
      message: `${status.message} It waits for ${name} ${conditionTexts[condition]}.`.trimStart(),
      details: { ...status.details, dependency: name },
    };
    return { ...status, ...failure };
  }

  /** A restart after the task's own exit does not wait. The scheduler orders other first starts. */
  #isOrdered(task: Task, interruptions: number): boolean {
    if (!this.#options.state.get().services.get(task.service)?.spec.dependsOn?.length) return false;
    if (this.#waits.has(task.id)) return true;
    const released = this.#released.get(task.id);
    if (released !== undefined) return interruptions > released;
    return this.#bootTasks?.has(task.id) === true || replacesLostTask(this.#readCluster([]), task);
  }

  #planWait(task: Task, statuses: readonly TaskStatus[]): Wait | undefined {
    const now = this.#options.clock.monotonic();
    const before = this.#waits.get(task.id);
    const sinceMs = before?.sinceMs ?? now;
    const unready = this.#listUnready(task, statuses);
    const dependency = unready.find((each) => now < sinceMs + maxWaitMs(each));
    if (dependency !== undefined) return { task, sinceMs, dependency };
    const missed = unready.find(({ isRequired }) => isRequired);
    if (missed !== undefined) {
      const seconds = Math.round((now - sinceMs) / 1_000);
      this.#options.onIncident?.({
        taskId: task.id,
        reason: "DependencyTimeout",
        message: `The task has waited ${seconds} s for ${missed.name} ${conditionTexts[missed.condition]}, and starts without it.`,
      });
    }
    return undefined;
  }

  #listUnready(task: Task, statuses: readonly TaskStatus[]): readonly UnreadyDependency[] {
    return listUnreadyDependencies(this.#readCluster(statuses), task.service);
  }

  #readCluster(ownStatuses: readonly TaskStatus[]) {
    const { self, state, observations } = this.#options;
    const observed = observations?.get() ?? noObservations;
    return { self, state: state.get(), observations: observed, ownStatuses };
  }
}

function maxWaitMs({ isStarting, isRequired }: UnreadyDependency): number {
  if (isStarting) return startingDependencyWaitMs;
  return isRequired ? absentDependencyWaitMs : 0;
}
