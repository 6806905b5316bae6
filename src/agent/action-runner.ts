// Executes the start and stop actions that the agent plans, with at most one in flight per task.

import {
  assertNever,
  type Clock,
  codeOf,
  type Logger,
  messageOf,
  type NodeId,
  raceAbort,
  type TaskId,
  withTimeout,
} from "../lib/index.ts";
import { Slots } from "../lib/slots.ts";
import type { TaskFailure } from "../model/reasons/schemas.ts";
import type { TaskTemplate } from "../model/spec/index.ts";
import type { Task } from "../model/state/index.ts";
import { runStopHooks } from "./hooks.ts";
import type { Incident } from "./incident.ts";
import type { NodeAction, StopOrder } from "./plan-node.ts";
import type { Activity } from "./report.ts";
import {
  type ContainerRequest,
  type ContainerRuntime,
  engineNameOf,
  makeContainerLabels,
} from "./runtime/index.ts";
import { startFailureOf } from "./start-failure.ts";
import { volumeOwnerOf } from "./task-record.ts";

/**
 * More concurrency only delays the first start and loads the engine. The last start finishes no
 * sooner.
 */
const maxConcurrentStarts = 4;
const pullTimeoutMs = 900_000;
const startTimeoutMs = 120_000;
/** Time allowed for the engine's own work, in addition to the grace period. */
const stopSlackMs = 30_000;
/** Delay before an action is retried after a failure that the container did not cause. */
const restMs = 1_000;
/** An engine that lists containers but cannot start them for this long has a permanent error. */
const maxTroubleMs = 15_000;

export type ActionOutcome =
  | {
      readonly kind: "started";
      readonly taskId: TaskId;
      readonly containerId: string;
      readonly isMain: boolean;
    }
  | {
      readonly kind: "start_failed";
      readonly taskId: TaskId;
      readonly template: TaskTemplate;
      readonly failure: TaskFailure;
    }
  /**
   * The action stopped its containers, was cancelled or failed transiently. The next pass plans
   * again.
   */
  | { readonly kind: "ended"; readonly taskId: TaskId };

export type ActionRunnerOptions = {
  readonly runtime: ContainerRuntime;
  readonly ensureImage?: ContainerRuntime["ensureImage"] | undefined;
  readonly run?: ContainerRuntime["run"] | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly self: NodeId;
  readonly clusterId: () => string;
  /** Resolves once the current cluster state is persisted on this node. */
  readonly saveState: () => Promise<unknown>;
  /** Called when an action's activity changes. */
  readonly onProgress: () => void;
  readonly onDone: (outcome: ActionOutcome) => void;
  readonly onIncident?: ((incident: Incident) => void) | undefined;
  /** Cancels all in-flight actions. */
  readonly signal: AbortSignal;
};

type StartAction = Extract<NodeAction, { readonly kind: "start" }>;
type StopAction = Extract<NodeAction, { readonly kind: "stop" }>;
type Flight = {
  readonly kind: NodeAction["kind"];
  readonly abort: AbortController;
  activity: Activity;
};

/**
 * Runs the actions of different tasks concurrently, so a slow pull or stop delays no other task.
 * Concurrent pulls of the same image are deduplicated.
 */
export class ActionRunner {
  readonly #options: ActionRunnerOptions;
  readonly #flights = new Map<TaskId, Flight>();
  readonly #promises = new Set<Promise<void>>();
  readonly #pulls = new Map<string, Promise<void>>();
  readonly #starts = new Slots(maxConcurrentStarts);
  /** Monotonic time at which engine errors began to prevent each task from starting. */
  readonly #troubledSinceMs = new Map<TaskId, number>();

  constructor(options: ActionRunnerOptions) {
    this.#options = options;
  }

  busy(): ReadonlySet<TaskId> {
    return new Set(this.#flights.keys());
  }

  activityOf(taskId: TaskId): Activity | undefined {
    return this.#flights.get(taskId)?.activity;
  }

  /** Cancels the in-flight starts of tasks that should no longer run. */
  keep(tasks: readonly Task[]): void {
    const wanted = new Set(tasks.flatMap(({ id, desired }) => (desired === "running" ? id : [])));
    for (const [taskId, { kind, abort }] of this.#flights) {
      if (kind === "start" && !wanted.has(taskId)) abort.abort();
    }
    for (const id of this.#troubledSinceMs.keys()) {
      if (!wanted.has(id)) this.#troubledSinceMs.delete(id);
    }
  }

  /** Starts an action, unless its task already has one in flight. */
  run(action: NodeAction): void {
    const { taskId } = action;
    if (this.#flights.has(taskId) || this.#options.signal.aborted) return;
    const abort = new AbortController();
    const activity = action.kind === "start" ? "preparing" : "stopping";
    const flight: Flight = { kind: action.kind, abort, activity };
    this.#flights.set(taskId, flight);
    const promise = this.#perform(action, flight).then((outcome) => {
      this.#flights.delete(taskId);
      this.#promises.delete(promise);
      if (!this.#options.signal.aborted) this.#options.onDone(outcome);
    });
    this.#promises.add(promise);
  }

  /** Resolves when the in-flight actions and pulls have settled. */
  async finished(): Promise<void> {
    await Promise.allSettled([...this.#promises, ...this.#pulls.values()]);
  }

  /** Never rejects. */
  async #perform(action: NodeAction, flight: Flight): Promise<ActionOutcome> {
    const signal = AbortSignal.any([this.#options.signal, flight.abort.signal]);
    try {
      // Persist the state first. Otherwise a daemon that restarts without a leader would remove the
      // containers started here as orphans, and restart the ones stopped here.
      await raceAbort(this.#options.saveState(), signal);
      switch (action.kind) {
        case "start":
          return await this.#start(action, flight, signal);
        case "stop":
          return await this.#stop(action, signal);
        default:
          return assertNever(action);
      }
    } catch (error) {
      const isToLookAgain = signal.aborted || codeOf(error) === "still_running";
      if (isToLookAgain) return { kind: "ended", taskId: action.taskId };
      return await this.#fail(action, error, signal);
    }
  }

  async #start(action: StartAction, flight: Flight, signal: AbortSignal): Promise<ActionOutcome> {
    const { runtime, run = runtime.run.bind(runtime), clock, logger, onProgress } = this.#options;
    const { taskId, task, container, restarts, remains } = action;
    await Promise.all(action.images.map((image) => this.#ensureImage(image, signal)));
    using _slot = await this.#starts.take({ signal });
    flight.activity = "starting";
    onProgress();
    // Remove only stopped containers: a start requested by the previous daemon may have completed
    // since the listing.
    const volumeOwner = volumeOwnerOf(task, container.name);
    const how = { isEnded: true, ...(volumeOwner === undefined ? {} : { volumeOwner }), signal };
    for (const id of remains) await runtime.remove(id, how);
    const request = this.#requestOf(action);
    const containerId = await withTimeout(clock, { timeoutMs: startTimeoutMs, signal }, (limited) =>
      run(request, { signal: limited }),
    );
    this.#troubledSinceMs.delete(taskId);
    logger.info(
      { task: taskId, service: task.service, container: container.name, containerId, restarts },
      "container started",
    );
    return { kind: "started", taskId, containerId, isMain: container.role === "main" };
  }

  #requestOf(action: StartAction): ContainerRequest {
    const { taskId, task, container, restarts, networkOf, volumesFrom, again } = action;
    const volumeOwner = volumeOwnerOf(task, container.name);
    const labels = makeContainerLabels({
      ...task,
      clusterId: this.#options.clusterId(),
      nodeId: this.#options.self,
      taskId,
      restarts,
      container: container.name,
    });
    return {
      taskId,
      name: engineNameOf(labels),
      template: container.template,
      labels,
      ...(networkOf === undefined ? {} : { networkOf }),
      ...(volumesFrom === undefined || volumesFrom.length === 0 ? {} : { volumesFrom }),
      ...(again === undefined ? {} : { again }),
      ...(volumeOwner === undefined ? {} : { volumeOwner }),
    };
  }

  async #stop(action: StopAction, signal: AbortSignal): Promise<ActionOutcome> {
    const { runtime, clock, logger } = this.#options;
    const { taskId, containers } = action;
    const stop = async (order: StopOrder) => {
      const { id, isRunning, isKept, graceMs, stopSignal, volumeOwner } = order;
      if (isRunning && order.hooks !== undefined) {
        const failure = await runStopHooks(this.#options, id, order.hooks, {
          timeoutMs: graceMs,
          signal,
        });
        if (failure !== undefined)
          this.#options.onIncident?.({
            taskId,
            reason: "HookFailed",
            message: failure.message,
            failure,
          });
      }
      const timeoutMs = graceMs + stopSlackMs;
      await withTimeout(clock, { timeoutMs, signal }, async (limited) => {
        const how = { graceMs, ...(stopSignal === undefined ? {} : { stopSignal }) };
        if (isRunning) await runtime.stop(id, { ...how, signal: limited });
        // Remove it only if it is stopped. If it has started since the listing it may be serving
        // requests, so the next pass drains it first.
        if (isKept) return;
        const left = volumeOwner === undefined ? {} : { volumeOwner };
        await runtime.remove(id, { isEnded: true, ...left, signal: limited });
      });
      const what = isKept ? "container stopped" : "container stopped and removed";
      logger.info({ task: taskId, containerId: id }, what);
    };
    await Promise.all(containers.filter(({ isLast }) => !isLast).map(stop));
    await Promise.all(containers.filter(({ isLast }) => isLast).map(stop));
    return { kind: "ended", taskId };
  }

  async #fail(action: NodeAction, error: unknown, signal: AbortSignal): Promise<ActionOutcome> {
    const { clock, logger } = this.#options;
    const { taskId } = action;
    const message = messageOf(error);
    const code = codeOf(error);
    // A failed start may quote the command. With these fields, a debug bundle redacts the line.
    const failure = action.kind === "start" ? startFailureOf(error) : { message };
    logger.warn({ task: taskId, action: action.kind, code, ...failure }, "action failed");
    if (action.kind === "start" && !this.#isPassing(taskId, code)) {
      this.#troubledSinceMs.delete(taskId);
      return {
        kind: "start_failed",
        taskId,
        template: action.template,
        failure: startFailureOf(error),
      };
    }
    // Keep the task busy during the delay, so that the next passes do not retry immediately.
    await clock.sleep(restMs, { signal }).catch(() => undefined);
    return { kind: "ended", taskId };
  }

  /** Whether a start failed for a transient reason unrelated to the task. */
  #isPassing(taskId: TaskId, code: string | undefined): boolean {
    if (code !== "engine_unreachable") return code === "stopped" || code === "no_lease";
    const now = this.#options.clock.monotonic();
    const sinceMs = this.#troubledSinceMs.get(taskId) ?? now;
    this.#troubledSinceMs.set(taskId, sinceMs);
    return now - sinceMs < maxTroubleMs;
  }

  /** Waits for the image. Cancelling the wait does not cancel the shared pull. */
  async #ensureImage(image: string, signal: AbortSignal): Promise<void> {
    const { runtime, ensureImage = runtime.ensureImage.bind(runtime), clock } = this.#options;
    const known = this.#pulls.get(image);
    const limits = { timeoutMs: pullTimeoutMs, signal: this.#options.signal };
    const pull =
      known ??
      withTimeout(clock, limits, (limited) => ensureImage(image, { signal: limited })).finally(() =>
        this.#pulls.delete(image),
      );
    // Prevents an unhandled rejection if all waiters have cancelled by the time the pull fails.
    pull.catch(() => undefined);
    if (known === undefined) this.#pulls.set(image, pull);
    await raceAbort(pull, signal);
  }
}
