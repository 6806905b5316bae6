// Executes the start and stop actions that the agent plans, with at most one in flight per task.

import {
  assertNever,
  type Clock,
  codeOf,
  type Logger,
  messageOf,
  type NodeId,
  type ReadableCell,
  raceAbort,
  type TaskId,
  withTimeout,
} from "../lib/index.ts";
import { Semaphore } from "../lib/semaphore.ts";
import type { TaskFailure } from "../model/reasons/schemas.ts";
import type { TaskContainer, TaskTemplate } from "../model/spec/index.ts";
import type { ClusterState, Task } from "../model/state/index.ts";
import type { Probes } from "./health/health.ts";
import { runStopHooks } from "./hooks.ts";
import type { TaskIncident } from "./incident.ts";
import type { NodeAction, StopRequest } from "./node-plan.ts";
import type { TaskActivity } from "./report.ts";
import {
  type ContainerRequest,
  type ContainerRuntime,
  formatEngineName,
  makeContainerLabels,
} from "./runtime/index.ts";
import { preparePodNetwork } from "./sandbox/pod-network.ts";
import { stopInOrder, stopSlackMs } from "./sandbox/stop-in-order.ts";
import { SharedPulls } from "./shared-pulls.ts";
import { toStartFailure } from "./start-failure.ts";
import { volumeOwnerOf } from "./task-record.ts";

/**
 * More concurrency only delays the first start and loads the engine. The last start finishes no
 * sooner.
 */
export const maxConcurrentStarts = 4;
const startTimeoutMs = 120_000;
/** Delay before an action is retried after a failure that the container did not cause. */
const retryDelayMs = 1_000;
/** An engine that lists containers but cannot start them for this long has a permanent error. */
const maxEngineErrorMs = 15_000;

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
      readonly container: TaskContainer;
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
  readonly probes: Probes;
  readonly state: Pick<ReadableCell<ClusterState>, "get">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly self: NodeId;
  readonly clusterId: () => string;
  /** Resolves once the current cluster state is persisted on this node. */
  readonly saveState: () => Promise<unknown>;
  /** Called when an action's activity changes. */
  readonly onProgress: () => void;
  readonly onDone: (outcome: ActionOutcome) => void;
  readonly onIncident?: ((incident: TaskIncident) => void) | undefined;
  /** Cancels all in-flight actions. */
  readonly signal: AbortSignal;
};

type StartAction = Extract<NodeAction, { readonly kind: "start" }>;
type StopAction = Extract<NodeAction, { readonly kind: "stop" }>;
type InFlightAction = {
  readonly kind: NodeAction["kind"];
  readonly abort: AbortController;
  activity: TaskActivity;
};

/**
 * Runs the actions of different tasks concurrently, so a slow pull or stop delays no other task.
 * Concurrent pulls of the same image are deduplicated.
 */
export class ActionRunner {
  readonly #options: ActionRunnerOptions;
  readonly #inFlight = new Map<TaskId, InFlightAction>();
  readonly #promises = new Set<Promise<void>>();
  readonly #pulls: SharedPulls;
  readonly #starts = new Semaphore(maxConcurrentStarts);
  /** Monotonic time at which engine errors began to prevent each task from starting. */
  readonly #engineErrorSinceMs = new Map<TaskId, number>();

  constructor(options: ActionRunnerOptions) {
    this.#options = options;
    const { runtime, ensureImage = (...args) => runtime.ensureImage(...args) } = options;
    this.#pulls = new SharedPulls(ensureImage, options);
  }

  busyTasks(): ReadonlySet<TaskId> {
    return new Set(this.#inFlight.keys());
  }

  activityOf(taskId: TaskId): TaskActivity | undefined {
    return this.#inFlight.get(taskId)?.activity;
  }

  /** Cancels the in-flight starts of tasks that should no longer run. */
  cancelObsoleteStarts(tasks: readonly Task[]): void {
    const desired = new Set(tasks.flatMap(({ id, desired }) => (desired === "running" ? id : [])));
    for (const [taskId, { kind, abort }] of this.#inFlight) {
      if (kind === "start" && !desired.has(taskId)) abort.abort();
    }
    for (const id of this.#engineErrorSinceMs.keys()) {
      if (!desired.has(id)) this.#engineErrorSinceMs.delete(id);
    }
  }

  /** Starts an action, unless its task already has one in flight. */
  run(action: NodeAction): void {
    const { taskId } = action;
    if (this.#inFlight.has(taskId) || this.#options.signal.aborted) return;
    const abort = new AbortController();
    const activity = action.kind === "start" ? "preparing" : "stopping";
    const inFlight: InFlightAction = { kind: action.kind, abort, activity };
    this.#inFlight.set(taskId, inFlight);
    const promise = this.#perform(action, inFlight).then((outcome) => {
      this.#inFlight.delete(taskId);
      this.#promises.delete(promise);
      if (!this.#options.signal.aborted) this.#options.onDone(outcome);
    });
    this.#promises.add(promise);
  }

  /** Resolves when the in-flight actions and pulls have settled. */
  async waitForIdle(): Promise<void> {
    await Promise.allSettled([...this.#promises, this.#pulls.waitForIdle()]);
  }

  /** Never rejects. */
  async #perform(action: NodeAction, inFlight: InFlightAction): Promise<ActionOutcome> {
    const signal = AbortSignal.any([this.#options.signal, inFlight.abort.signal]);
    try {
      // Persist the state first. Otherwise a daemon that restarts without a leader would remove the
      // containers started here as orphans, and restart the ones stopped here.
      const saved = raceAbort(this.#options.saveState(), signal);
      // Getting an image changes no container, so it need not wait for the disk.
      const images = action.kind === "start" ? action.images : [];
      await Promise.all([saved, ...images.map((image) => this.#pulls.ensure(image, { signal }))]);
      switch (action.kind) {
        case "start":
          return await this.#start(action, inFlight, signal);
        case "stop":
          return await this.#stop(action, signal);
        case "stop_in_order":
          await stopInOrder(this.#options, action, signal);
          return { kind: "ended", taskId: action.taskId };
        default:
          return assertNever(action);
      }
    } catch (error) {
      const shouldReplan = signal.aborted || codeOf(error) === "still_running";
      if (shouldReplan) return { kind: "ended", taskId: action.taskId };
      return await this.#handleError(action, error, signal);
    }
  }

  async #start(
    action: StartAction,
    inFlight: InFlightAction,
    signal: AbortSignal,
  ): Promise<ActionOutcome> {
    const { runtime, run = runtime.run.bind(runtime), clock, logger, onProgress } = this.#options;
    const { taskId, task, container, restarts, leftovers } = action;
    using _permit = await this.#starts.acquire({ signal });
    inFlight.activity = "starting";
    onProgress();
    // Remove only stopped containers: a start requested by the previous daemon may have completed
    // since the listing.
    const volumeOwner = action.sandbox ? undefined : volumeOwnerOf(task, container.name);
    const options = {
      onlyIfStopped: true,
      ...(volumeOwner === undefined ? {} : { volumeOwner }),
      signal,
    };
    for (const id of leftovers) await runtime.remove(id, options);
    const network = action.sandbox && (await this.#prepareNetwork(action, signal));
    const request = { ...this.#buildRequest(action), ...(network && { pod: network.pod }) };
    const onAddressProblem = (problem: string) => {
      const message = `The container cannot have its cluster address, and uses one that only its node reaches: ${problem}. Check the node with: skein doctor`;
      this.#options.onIncident?.({ taskId, reason: "NetworkDegraded", message });
    };
    const warnings = new Set<string>();
    const onEngineWarning = (warning: string) => void warnings.add(warning);
    const containerId = await withTimeout(
      clock,
      { timeoutMs: startTimeoutMs, signal },
      (deadlineSignal) =>
        run(request, { onAddressProblem, onEngineWarning, signal: deadlineSignal }),
    );
    this.#engineErrorSinceMs.delete(taskId);
    if (warnings.size > 0) {
      const subject = container.name === "" ? "the container" : `the container ${container.name}`;
      const message = `The engine has started ${subject} with a warning: ${[...warnings].join(" ")}`;
      this.#options.onIncident?.({ taskId, reason: "EngineWarned", message });
    }
    if (network?.problem && container.role === "main" && restarts === 0) {
      const message = `The pod cannot bind its cluster address, and uses ${network.pod.address} instead: ${network.problem}. Check the node with: skein doctor`;
      this.#options.onIncident?.({ taskId, reason: "NetworkDegraded", message });
    }
    logger.info(
      { task: taskId, service: task.service, container: container.name, containerId, restarts },
      "container started",
    );
    return { kind: "started", taskId, containerId, isMain: container.role === "main" };
  }

  #prepareNetwork(
    { task, template: { sandbox: spec }, sandbox }: StartAction,
    signal: AbortSignal,
  ) {
    const node = { runtime: this.#options.runtime, state: this.#options.state.get() };
    return spec && preparePodNetwork(node, { task, spec }, sandbox?.container, { signal });
  }

  #buildRequest(action: StartAction): ContainerRequest {
    const { taskId, task, container, restarts, networkOf, volumesFrom, reuseId } = action;
    const volumeOwner = action.sandbox ? undefined : volumeOwnerOf(task, container.name);
    const labels = makeContainerLabels({
      ...task,
      clusterId: this.#options.clusterId(),
      nodeId: this.#options.self,
      taskId,
      restarts,
      container: container.name,
      sandboxRun: action.sandbox?.run,
    });
    return {
      taskId,
      name: formatEngineName(labels),
      template: container.template,
      labels,
      ...(networkOf === undefined ? {} : { networkOf }),
      ...(volumesFrom === undefined || volumesFrom.length === 0 ? {} : { volumesFrom }),
      ...(reuseId === undefined ? {} : { reuseId }),
      ...(volumeOwner === undefined ? {} : { volumeOwner }),
    };
  }

  async #stop(action: StopAction, signal: AbortSignal): Promise<ActionOutcome> {
    const { runtime, clock, logger } = this.#options;
    const { taskId, containers } = action;
    const stop = async (request: StopRequest) => {
      const { id, isRunning, isKept, graceMs, stopSignal, volumeOwner } = request;
      if (isRunning && request.hooks !== undefined) {
        const failure = await runStopHooks(this.#options, id, request.hooks, {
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
      await withTimeout(clock, { timeoutMs, signal }, async (deadlineSignal) => {
        const options = { graceMs, ...(stopSignal === undefined ? {} : { stopSignal }) };
        if (isRunning) await runtime.stop(id, { ...options, signal: deadlineSignal });
        // Remove it only if it is stopped. If it has started since the listing it may be serving
        // requests, so the next pass drains it first.
        if (isKept) return;
        const ownership = volumeOwner === undefined ? {} : { volumeOwner };
        await runtime.remove(id, { onlyIfStopped: true, ...ownership, signal: deadlineSignal });
      });
      const message = isKept ? "container stopped" : "container stopped and removed";
      logger.info({ task: taskId, containerId: id }, message);
    };
    await Promise.all(containers.filter(({ isLast }) => !isLast).map(stop));
    await Promise.all(containers.filter(({ isLast }) => isLast).map(stop));
    return { kind: "ended", taskId };
  }

  async #handleError(
    action: NodeAction,
    error: unknown,
    signal: AbortSignal,
  ): Promise<ActionOutcome> {
    const { clock, logger } = this.#options;
    const { taskId } = action;
    const message = messageOf(error);
    const code = codeOf(error);
    // A failed start may quote the command. With these fields, a debug bundle redacts the line.
    const failure = action.kind === "start" ? toStartFailure(error) : { message };
    logger[code === "storage_pending" ? "debug" : "warn"](
      { task: taskId, action: action.kind, code, ...failure },
      "action failed; if this persists, see `skein status`",
    );
    if (action.kind === "start" && !this.#isTransient(taskId, code)) {
      this.#engineErrorSinceMs.delete(taskId);
      return {
        kind: "start_failed",
        taskId,
        template: action.template,
        container: action.container,
        failure: toStartFailure(error),
      };
    }
    // Keep the task busy during the delay, so that the next passes do not retry immediately.
    await clock.sleep(retryDelayMs, { signal }).catch(() => undefined);
    return { kind: "ended", taskId };
  }

  /** Whether a start failed for a transient reason unrelated to the task. */
  #isTransient(taskId: TaskId, code: string | undefined): boolean {
    if (code !== "engine_unreachable")
      return code === "stopped" || code === "no_lease" || code === "storage_pending";
    const now = this.#options.clock.monotonic();
    const sinceMs = this.#engineErrorSinceMs.get(taskId) ?? now;
    this.#engineErrorSinceMs.set(taskId, sinceMs);
    return now - sinceMs < maxEngineErrorMs;
  }
}
