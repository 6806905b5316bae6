// Delays the stop of a task until the tasks that depend on it have stopped, on any node.

import type { Clock, NodeId, ServiceKey, TaskId } from "../lib/index.ts";
import { stopTimeMs } from "../model/spec/index.ts";
import { memberStatus, statusOf, type Task } from "../model/state/index.ts";
import {
  findDependents,
  listLeavingDependents,
  sumLeaveTimesMs,
} from "../model/state/scheduling/stop-order.ts";
import type { AgentOptions } from "./agent.ts";
import type { LocalTasks } from "./local-tasks.ts";
import type { Container } from "./runtime/index.ts";
import { suspendLimitMs } from "./shutdown.ts";

/** Time for the engine to end and remove a container, and for gossip to report that. */
const slackMs = 5_000;

type Options = Pick<AgentOptions, "state" | "observations"> & {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "monotonic">;
};

/** Every wait has a deadline, so a dependent that cannot be stopped only delays the others. */
export class StopOrder {
  readonly #options: Options;
  readonly #localTasks: LocalTasks;
  /** The local tasks that had a running container in the last pass. */
  #running: ReadonlySet<TaskId> = new Set();
  /** Monotonic time at which the host began to stop its containers. */
  #suspendedAtMs: number | undefined;
  /** Set when a task first has to wait, so that later dependents cannot prolong the wait. */
  readonly #deadlinesMs = new Map<TaskId, number>();
  #waiting: readonly Task[] = [];

  constructor(options: Options, localTasks: LocalTasks) {
    this.#options = options;
    this.#localTasks = localTasks;
  }

  /** Returns the tasks that must not stop yet, each with the monotonic time at which it may. */
  update(containers: readonly Container[], isSuspending: boolean): ReadonlyMap<TaskId, number> {
    const now = this.#options.clock.monotonic();
    const running = containers.filter(({ state }) => state.kind === "running");
    this.#running = new Set(running.map(({ taskId }) => taskId));
    this.#suspendedAtMs = isSuspending ? (this.#suspendedAtMs ?? now) : undefined;
    const stopping = this.#localTasks.tasks.filter(
      ({ id, desired }) => this.#running.has(id) && (isSuspending || desired === "stopped"),
    );
    const stoppingIds = new Set(stopping.map(({ id }) => id));
    for (const id of this.#deadlinesMs.keys())
      if (!stoppingIds.has(id)) this.#deadlinesMs.delete(id);

    const latestStopMs = this.#planShutdown(stopping);
    const waits = new Map<TaskId, number>();
    for (const task of stopping) {
      const awaited = this.#listAwaited(task);
      if (awaited.length === 0) continue;
      const waitMs = sumLeaveTimesMs(this.#options.state.get(), awaited) + slackMs;
      const deadlineMs = this.#deadlinesMs.getOrInsert(task.id, now + waitMs);
      const untilMs = Math.min(deadlineMs, latestStopMs.get(task.service) ?? Infinity);
      if (untilMs > now) waits.set(task.id, untilMs);
    }
    this.#waiting = stopping.filter(({ id }) => waits.has(id));
    return waits;
  }

  /** Whether a wait of the last pass has ended because of news from other nodes. */
  hasWaitEnded(): boolean {
    return this.#waiting.some((task) => this.#listAwaited(task).length === 0);
  }

  #listAwaited(task: Task): readonly Task[] {
    const isSuspending = this.#suspendedAtMs !== undefined;
    const leaving = listLeavingDependents(this.#options.state.get(), task, { isSuspending });
    return leaving.filter((other) => this.#isRunning(other));
  }

  /** A task on a node that is down, or has lost its engine, holds up nothing. */
  #isRunning(task: Task): boolean {
    if (task.nodeId === this.#options.self) return this.#running.has(task.id);
    const observations = this.#options.observations?.get();
    if (observations === undefined || memberStatus(observations, task.nodeId) !== "alive")
      return false;
    if (observations.reports.get(task.nodeId)?.isEngineSilent) return false;
    return statusOf(observations, task)?.containerId !== undefined;
  }

  /**
   * Returns the time by which each service must begin to stop in a shutdown, so that it and then
   * its dependencies get their whole grace periods.
   */
  #planShutdown(tasks: readonly Task[]): ReadonlyMap<ServiceKey, number> {
    const latestMs = new Map<ServiceKey, number>();
    if (this.#suspendedAtMs === undefined) return latestMs;
    const state = this.#options.state.get();
    const services = [...Map.groupBy(tasks, ({ service }) => service)].map(([key, own]) => {
      const templates = own.flatMap((task) => this.#localTasks.templateOf(task) ?? []);
      const stopMs = Math.max(0, ...templates.map(stopTimeMs));
      return { key, stopMs, dependents: findDependents(state, key) };
    });
    const limitMs = this.#suspendedAtMs + suspendLimitMs - slackMs;
    const endsMs = new Map<ServiceKey, number>();
    // A service has more dependents than any of those has, so dependencies come first.
    services.sort((a, b) => b.dependents.size - a.dependents.size);
    for (const { key, stopMs, dependents } of services) {
      const beginMs = (endsMs.get(key) ?? limitMs) - stopMs;
      latestMs.set(key, beginMs);
      for (const dependent of dependents)
        endsMs.set(dependent, Math.min(beginMs, endsMs.get(dependent) ?? limitMs));
    }
    return latestMs;
  }
}
