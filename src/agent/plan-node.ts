// The agent's pure planner: compares a node's tasks with its containers and returns start and stop
// actions.

import type { TaskId } from "../lib/index.ts";
import {
  containerImages,
  containersOf,
  drainTimeMs,
  type TaskContainer,
  type TaskTemplate,
} from "../model/spec/index.ts";
import { withCompletion } from "../model/spec/restart-rules.ts";
import { healthTimingOf } from "../model/spec/start-deadline.ts";
import type { Task } from "../model/state/index.ts";
import type { NodeAction, NodePlan, NodePlanInput, StopRequest, TaskPlan } from "./node-plan.ts";
import {
  canStartContainer,
  containersByName,
  findCurrentContainers,
  findNextContainer,
  isContainerComplete,
} from "./pod.ts";
import type { ContainerTermination } from "./restart-policy.ts";
import type { Container } from "./runtime/index.ts";
import { isSandbox, isSandboxed } from "./runtime/sandbox.ts";
import { planSandboxedPod } from "./sandbox/plan-pod.ts";
import {
  containerNameOf,
  describeExit,
  describeMissingNetwork,
  describeRemoval,
  describeUnhealthyStop,
  hasStartGrace,
  isKeptAfterFailure,
  isRunning,
  recordFencedOff,
  recordInterrupted,
  recordRunning,
  recordTermination,
  recoverTaskRecord,
  restartsOf,
  type TaskRecord,
  volumeOwnerOf,
} from "./task-record.ts";

/** The drain time and stop grace period of a task whose template is unknown. */
const defaultGraceMs = 10_000;

/**
 * Compares the desired tasks with the actual containers. Every pass needs a fresh listing, because
 * containers can be removed outside Skein.
 */
export function planNode(input: NodePlanInput): NodePlan {
  const containers = Map.groupBy(input.containers, ({ taskId }) => taskId);
  const records = new Map<TaskId, TaskRecord>();
  const actions: NodeAction[] = [];
  let nextWakeMs: number | undefined;
  const tasks = input.tasks.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  for (const task of tasks) {
    const planned = planTask(input, task, containers.get(task.id) ?? []);
    const { record, action, wakeAtMs } = delayStop(input, task, planned);
    if (record !== undefined) records.set(task.id, record);
    if (action !== undefined) actions.push(action);
    if (wakeAtMs !== undefined) nextWakeMs = Math.min(wakeAtMs, nextWakeMs ?? wakeAtMs);
  }
  const known = new Set(tasks.map(({ id }) => id));
  for (const [taskId, orphans] of containers) {
    // No proxy routes to a task that is not in the cluster state, so orphans need no draining.
    if (known.has(taskId) || input.busy.has(taskId)) continue;
    const orphanOwner = input.isRemoved ? taskId : undefined;
    actions.push(buildStopAction({ id: taskId }, orphans, undefined, { orphanOwner }));
  }
  return { actions, records, ...(nextWakeMs === undefined ? {} : { nextWakeMs }) };
}

/** Holds back a stop while dependents are stopping, unless the task's lease is running out. */
function delayStop(input: NodePlanInput, task: Task, plan: TaskPlan): TaskPlan {
  const wakeAtMs = input.stopDelays?.get(task.id);
  if (wakeAtMs === undefined || plan.action === undefined || input.isFencedOff?.(task)) return plan;
  return { record: plan.record, wakeAtMs };
}

function planTask(input: NodePlanInput, task: Task, containers: readonly Container[]): TaskPlan {
  const template = input.templateOf(task);
  if (template?.sandbox) return planSandboxedPod(input, { task, template, listed: containers });
  const known = input.records.get(task.id);
  if (input.busy.has(task.id)) return { record: known };
  if (input.isFencedOff?.(task) === true) return planFencedOff(input, task, known, containers);
  if (task.desired === "stopped") return planStopped(input, task, known, containers);
  if (task.result !== undefined) return planStopInPlace(input, task, known, containers);
  const record = known ?? recoverTaskRecord(containers, input.inheritedBackoffSteps?.(task));
  if (template === undefined) {
    const message = "The task's template is missing from the cluster state.";
    return { record: { ...record, failure: { reason: "start_failed", message, details: {} } } };
  }
  const planDesired = input.isSuspending ? planSuspended : planRunning;
  return planDesired(input, { task, template }, record, containers);
}

/** Keeps the containers, so that the task resumes with its files after the boot. */
function planSuspended(
  input: NodePlanInput,
  desired: DesiredTask,
  before: TaskRecord,
  containers: readonly Container[],
): TaskPlan {
  const { record } = planRunning(input, desired, before, containers);
  return planStopInPlace(input, desired.task, record, containers);
}

/** Stops a fenced task without draining, because it must be down before the lease expires. */
function planFencedOff(
  input: NodePlanInput,
  task: Task,
  known: TaskRecord | undefined,
  containers: readonly Container[],
): TaskPlan {
  const running = containers.filter(isRunning);
  if (running.length === 0 && task.desired === "stopped") {
    return planStopped(input, task, known, containers);
  }
  const record = known ?? recoverTaskRecord(containers);
  if (running.length === 0) return { record: recordFencedOff(record) };
  // Keep the containers: if the lease is renewed, the task resumes with its data.
  const isKept = () => task.desired === "running";
  return { record, action: buildStopAction(task, running, input.templateOf(task), { isKept }) };
}

function planStopped(
  input: NodePlanInput,
  task: Task,
  known: TaskRecord | undefined,
  containers: readonly Container[],
): TaskPlan {
  if (containers.length === 0) {
    // Keep reporting a final phase, because the leader counts failures.
    return { record: known?.final === undefined ? undefined : known };
  }
  const before = known ?? recoverTaskRecord(containers);
  const stoppingSinceMs = before.stoppingSinceMs ?? input.monotonicMs;
  const record = { ...before, stoppingSinceMs };
  const template = input.templateOf(task);
  const drainMs = template === undefined ? defaultGraceMs : drainTimeMs(template);
  const stopAtMs = stoppingSinceMs + drainMs;
  const mayStop =
    !containers.some(isRunning) || input.isDrained(task) || stopAtMs <= input.monotonicMs;
  return mayStop
    ? { record, action: buildStopAction(task, containers, template) }
    : { record, wakeAtMs: stopAtMs };
}

/** Stops the containers but keeps them, as a finished job task does for its logs. */
function planStopInPlace(
  input: NodePlanInput,
  task: Task,
  record: TaskRecord | undefined,
  containers: readonly Container[],
): TaskPlan {
  const running = containers.filter(isRunning);
  if (running.length === 0) return { record };
  return {
    record,
    action: buildStopAction(task, running, input.templateOf(task), { isKept: () => true }),
  };
}

type DesiredTask = { readonly task: Task; readonly template: TaskTemplate };

function planRunning(
  input: NodePlanInput,
  desired: DesiredTask,
  before: TaskRecord,
  containers: readonly Container[],
): TaskPlan {
  const { task, template } = desired;
  const observed =
    before.final === undefined ? updateRecord(input, desired, before, containers) : before;
  const present =
    observed.final === undefined
      ? findCurrentContainers(observed, containers)
      : new Map<string, Container>();
  const current = new Set(present.values());
  const others = containers.filter((each) => !current.has(each));
  const ended = others.filter((each) => !isRunning(each) || before.ended?.has(each.id) === true);
  const record = { ...observed, ended: new Set(ended.map(({ id }) => id)) };
  // A start requested by the previous daemon may have completed only now. Keep that container.
  const lateStarts = new Set(record.final === undefined ? ended.filter(isRunning) : []);
  const toStop = others.filter((each) => isRunning(each) && !lateStarts.has(each));
  if (record.final === "failed" && isKeptAfterFailure(task, template)) return { record };
  if (toStop.length > 0) {
    // Keep containers that will restart, for their writable layer, and those of a finished task,
    // for their logs. Remove unhealthy ones, since their files may be the cause.
    const isKept = ({ id }: Container) =>
      record.final !== "failed" && input.healthOf(id)?.health !== "unhealthy";
    return { record, action: buildStopAction(task, toStop, template, { isKept }) };
  }
  if (record.final !== undefined) return { record };
  const next = findNextContainer(template, present);
  if (next === undefined) {
    return others.length === 0
      ? { record }
      : { record, action: buildStopAction(task, others, template) };
  }
  const isUp = [...lateStarts].some((each) => containerNameOf(each) === next.name);
  if (record.startAtMs > input.monotonicMs && !isUp) {
    return { record, wakeAtMs: record.startAtMs };
  }
  if (!canStartContainer(input, template, next, present)) return { record };
  return { record, action: buildStartAction(desired, record, next, { present, others }) };
}

function buildStartAction(
  { task, template }: DesiredTask,
  { history }: TaskRecord,
  container: TaskContainer,
  containers: {
    readonly present: ReadonlyMap<string, Container>;
    readonly others: readonly Container[];
  },
): NodeAction {
  const { present, others } = containers;
  const volumesFrom = (container.template.volumesFrom ?? []).flatMap((each) => {
    const source = present.get(each.container);
    return source === undefined ? [] : [{ containerId: source.id, readOnly: each.readOnly }];
  });
  const first = present.size === 0 ? containersOf(template) : [container];
  const ended = findLatestByName(others);
  const reusable = new Set(containersOf(template).map(({ name }) => ended.get(name)));
  return {
    kind: "start",
    taskId: task.id,
    task,
    template,
    container,
    networkOf:
      container.role === "companion" ? present.get(template.pod?.main ?? "")?.id : undefined,
    volumesFrom,
    images: [...new Set(first.flatMap((each) => containerImages(each.template)))],
    restarts: history.restarts,
    reuseId: ended.get(container.name)?.id,
    leftovers: others.filter((each) => !reusable.has(each)).map(({ id }) => id),
  };
}

/** Returns the most recently run container of each name. */
function findLatestByName(containers: readonly Container[]): ReadonlyMap<string, Container> {
  const ended = containers
    .filter(({ state }) => state.kind !== "created")
    .toSorted((a, b) => restartsOf(a) - restartsOf(b));
  return new Map(ended.map((each) => [containerNameOf(each), each]));
}

/** Updates the task's record with the starts and exits since the last pass. */
function updateRecord(
  input: NodePlanInput,
  { task, template: declared }: DesiredTask,
  before: TaskRecord,
  containers: readonly Container[],
): TaskRecord {
  const template = withCompletion(declared, input.mayComplete?.(task));
  const present = findCurrentContainers(before, containers);
  const all = containersOf(template);
  const last = all.findLastIndex(({ name }) => present.has(name));
  let record = before;
  const ends: { readonly end: ContainerTermination; readonly atMs: number }[] = [];
  for (const [i, each] of all.entries()) {
    const found = present.get(each.name);
    const end =
      found === undefined
        ? checkAbsentContainer(input, record, each, i < last)
        : checkPresentContainer(input, { task, record }, each, found);
    if (each.role === "main" && found?.state.kind === "running") {
      record = recordRunning(record, { id: found.id, startedAtMs: found.state.startedAtMs });
    }
    const atMs = found?.state.kind === "exited" ? found.state.finishedAtMs : input.now;
    if (end !== undefined) ends.push({ end, atMs });
  }
  // The first container of a pod to terminate ends the whole pod.
  const [first] = ends.toSorted((a, b) => a.atMs - b.atMs);
  if (first === undefined) return record;
  const { end } = first;
  if (input.runsAtMostOnce?.(task))
    return recordTermination(record, template, end, input.monotonicMs);
  // An interruption ends a service task that has no restart policy. A job still has work to do, so
  // it restarts, as does a task that Skein itself has stopped for a shutdown.
  const wasSuspended = present
    .values()
    .some(({ state }) => state.kind === "exited" && state.isSuspended);
  const shouldRestart =
    wasSuspended || task.run !== undefined || template.restart.condition !== "none";
  return end.cause === "interrupted" && shouldRestart
    ? recordInterrupted(record, end)
    : recordTermination(record, template, end, input.monotonicMs);
}

/**
 * Returns a termination if a missing container should exist: it was seen running, or later
 * containers exist.
 */
function checkAbsentContainer(
  { now }: NodePlanInput,
  record: TaskRecord,
  { name, role }: TaskContainer,
  isExpected: boolean,
): ContainerTermination | undefined {
  // A completed init container may be removed.
  if (role === "init") return undefined;
  const wasSeen = role === "main" && record.runningId !== undefined;
  return isExpected || wasSeen ? describeRemoval(record, name, now) : undefined;
}

function checkPresentContainer(
  input: NodePlanInput,
  { task, record }: { readonly task: Task; readonly record: TaskRecord },
  container: TaskContainer,
  { id, state, lacksNetwork }: Container,
): ContainerTermination | undefined {
  const { healthOf, lastOutputOf } = input;
  if (state.kind === "exited") {
    if (isContainerComplete(container, state)) return undefined;
    return describeExit(record, container, { ...state, lastOutput: lastOutputOf?.(id) ?? "" });
  }
  if (lacksNetwork) return describeMissingNetwork(container.name);
  const health = healthOf(id);
  if (health?.health !== "unhealthy" || hasStartGrace(record, health)) return undefined;
  // A database that replays its log would have to begin again after every restart. So would a
  // seed that has inherited the check of a server.
  const mayComplete = input.mayComplete?.(task)?.includes(container.name) === true;
  const mayBeWorking =
    health.wasHealthyForMs === 0 && (mayComplete || input.writesData?.(task) === true);
  const isKept =
    !health.isPermanent && (mayBeWorking || isKeptUnhealthy(input, task, container.template));
  return isKept ? undefined : describeUnhealthyStop(container.name, health);
}

/** Whether a container keeps running although its health check fails. */
function isKeptUnhealthy(
  input: NodePlanInput,
  task: Task,
  template: TaskContainer["template"],
): boolean {
  const { healthCheck, restart } = template;
  if (healthCheck?.keepUnhealthy || input.onlyReportsHealth?.(task)) return true;
  // The image's health check does not apply to an overridden command, as in `skein run -it db sh`.
  // It therefore never stops a container that would not be restarted.
  if (healthCheck === undefined && restart.condition === "none") return true;
  // Once its dependencies are back, the container gets all its retries again.
  const { retries, intervalMs, timeoutMs } = healthTimingOf(template);
  const recoveryMs = retries * intervalMs + timeoutMs;
  return input.wasDependencyDown?.(task, input.now - recoveryMs) === true;
}

type StopOptions = {
  readonly isKept?: (container: Container) => boolean;
  /** Keeps the anonymous volumes of a task that is no longer in the state. */
  readonly orphanOwner?: string | undefined;
};

function buildStopAction(
  task: Task | Pick<Task, "id" | "stopGraceMs">,
  containers: readonly Container[],
  template: TaskTemplate | undefined,
  { isKept = () => false, orphanOwner }: StopOptions = {},
): NodeAction {
  const known = template === undefined ? undefined : containersByName(template);
  const requests = containers.map((each): StopRequest => {
    const container = known?.get(containerNameOf(each));
    return {
      id: each.id,
      isRunning: isRunning(each),
      isKept: isKept(each),
      graceMs: task.stopGraceMs ?? container?.template.stopGracePeriodMs ?? defaultGraceMs,
      ...(container?.template.preStop && { hooks: container.template.preStop }),
      stopSignal: container?.template.stopSignal,
      isLast: container?.role === "main" || isSandbox(each),
      volumeOwner:
        "service" in task && !isSandboxed(each)
          ? volumeOwnerOf(task, containerNameOf(each))
          : orphanOwner,
    };
  });
  return { kind: "stop", taskId: task.id, containers: requests };
}
