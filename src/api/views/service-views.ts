// Builds the API views of services and tasks from the desired and observed state.

import { formatIsoTime } from "../../lib/format-time.ts";
import { type NodeId, type ServiceKey, splitServiceKey } from "../../lib/index.ts";
import { finishSteps, mapInSteps, type Steps } from "../../lib/steps.ts";
import { reportedFailure } from "../../model/reasons/failure.ts";
import type { NodeWarning, PendingReason, TaskFailure } from "../../model/reasons/schemas.ts";
import {
  containersOf,
  formatPortMapping,
  isJobMode,
  type TaskTemplate,
} from "../../model/spec/index.ts";
import { isExemptFromUpdate } from "../../model/spec/pods/pod-update.ts";
import { listNewerImages } from "../../model/state/automation/newer-images.ts";
import { isCompletedReplica, listCompletedSlots } from "../../model/state/finished-work.ts";
import {
  areRevisionsEquivalent,
  type ClusterNode,
  type ClusterState,
  compareText,
  containerNames,
  desiredReplicas,
  findUnmetConstraint,
  getsTraffic,
  hasCurrentReport,
  isScaledToZero,
  isServing,
  type LogStatus,
  memberStatus,
  nodeName,
  type Observations,
  type Service,
  serviceAddress,
  statusOf,
  type Task,
  type TaskStatus,
  taskName,
  tasksByService,
  tasksOf,
  templateOf,
} from "../../model/state/index.ts";
import { listPublishedPortsOf } from "../../model/state/network/published-ports.ts";
import { podIdentity } from "../../model/state/objects/pod-identity.ts";
import { isDownStatus } from "../../model/state/observations.ts";
import { findMembership } from "../../model/state/releases/release.ts";
import { isLeftOut } from "../../model/state/releases/undone-releases.ts";
import { isFailing } from "../../model/state/restore-points/progress.ts";
import { listRulesOf } from "../../model/state/routes/backends.ts";
import { isVacating } from "../../model/state/scheduling/shutdown.ts";
import {
  resultFailureOf,
  stopFailureOf,
  wasStoppedAsFailed,
} from "../../model/state/stored-reasons.ts";
import type { ServiceView } from "../contract/workloads/services.ts";
import type { TaskView } from "../contract/workloads/tasks.ts";
import { withSecretsHidden } from "./hide-secrets.ts";
import { formatHostPorts } from "./host-ports.ts";
import { listIngressUrls } from "./ingress-urls.ts";
import { jobView } from "./job-view.ts";
import { listPrivatePorts } from "./private-ports.ts";
import { shouldRun } from "./rollout/replica-failures.ts";
import { serviceStatus } from "./rollout/service-status.ts";
import { taskNetworkView } from "./task-network.ts";

/** The snapshot of the cluster that all views are built from. */
export type ClusterFacts = {
  readonly self: NodeId;
  readonly version: string;
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly log: LogStatus;
  /** The scheduler's reasons for pending tasks. Empty except on the leader. */
  readonly pending: ReadonlyMap<ServiceKey, readonly PendingReason[]>;
  /** Computes this node's warnings for the operator, which visits every task and certificate. */
  readonly warnings?: () => readonly NodeWarning[];
  /** Wall-clock time, used for example to compute a job's next due time. */
  readonly nowMs?: number;
  /** Expiry of this node's certificate, in wall-clock time. */
  readonly certificateExpiresAtMs?: number;
};

export function serviceViews(facts: ClusterFacts, namespace?: string): ServiceView[] {
  return finishSteps(serviceViewsInSteps(facts, namespace));
}

export function serviceViewsInSteps(facts: ClusterFacts, namespace?: string): Steps<ServiceView[]> {
  const services = [...facts.state.services]
    .filter(([, { spec }]) => namespace === undefined || spec.namespace === namespace)
    .sort(([a], [b]) => compareText(a, b));
  return mapInSteps(services, ([key, service]) => serviceView(facts, key, service));
}

export function serviceView(
  facts: ClusterFacts,
  key: ServiceKey,
  service: Service,
  tasks: readonly Task[] = tasksOf(facts.state, key),
): ServiceView {
  const { state, observations } = facts;
  const { spec } = service;
  const desired = tasks.filter(shouldRun);
  const ready = desired.filter((task) => isServingNow(facts, task));
  const serving = ready.filter((task) => getsTraffic(service, task.revision));
  const address = serviceAddress(state, key);
  const isJob = isJobMode(spec.mode);
  const completed =
    desired.filter(
      (task) =>
        hasCompleted(facts, task) &&
        areRevisionsEquivalent(service, task.revision, service.revision),
    ).length + (spec.isStopped ? 0 : listCompletedSlots(service).length);
  const isUpdated = createUpdatedTest(facts, service, desired);
  const servicePorts = spec.template.sandbox ? [...listPublishedPortsOf(state, service)] : [];
  const privatePorts = listPrivatePorts(facts, service);
  const newerImages = listNewerImages(state, service);
  const isPaused = service.pausedAtRevision !== undefined;
  const view: ServiceView = {
    namespace: spec.namespace,
    name: spec.name,
    mode: spec.mode.kind,
    desired: isJob ? desired.length : Math.max(0, desiredCount(facts, service) - completed),
    ...(isScaledToZero(service) && { isAsleep: true }),
    running: serving.length,
    updated: serving.filter(isUpdated).length,
    standby: ready.length - serving.length,
    completed: isJob ? 0 : completed,
    stopping: tasks.filter((task) => task.desired === "stopped" && hasContainer(observations, task))
      .length,
    revision: service.revision,
    version: service.version,
    rollout: service.rollout,
    pauseCause: service.rollout === "paused" ? (service.pauseCause ?? "failed") : null,
    ...(isPaused && { rollout: "paused", pauseCause: "asked" }),
    ...releaseFields(state, key),
    image: spec.template.image,
    ...(newerImages.length > 0 && { newerImages }),
    ...(address && { address }),
    endpoints: listEndpoints(facts, service),
    ...(servicePorts.length > 0 && { servicePorts }),
    ...(privatePorts.length > 0 && { privatePorts }),
    ...pendingFields(facts.pending.get(key) ?? []),
    createdAt: formatIsoTime(service.createdAtMs),
    updatedAt: formatIsoTime(service.updatedAtMs),
    job: jobView(service, tasks, facts.nowMs ?? 0),
    spec: withSecretsHidden(spec),
    // The conditions are derived from the rest of the view.
    conditions: [],
  };
  const { nowMs = 0 } = facts;
  const viewTask = (task: Task) => taskView(facts, task);
  return { ...view, ...serviceStatus({ ...facts, nowMs }, { service, tasks, view, viewTask }) };
}

function releaseFields(state: ClusterState, key: ServiceKey): Pick<ServiceView, "release"> {
  const membership = findMembership(state, key);
  if (membership === undefined) return {};
  const { number, outcome, failedService } = membership.release;
  const isDone = membership.member.isDone === true;
  const service = state.services.get(key);
  const leftOut = service?.spec.isStopped &&
    isLeftOut(state, service) && { isLeftOut: true as const };
  const failing = isFailing(membership.release) && { isFailing: true as const };
  return {
    release: {
      number,
      outcome,
      isDone,
      ...(failedService && { failedService }),
      ...failing,
      ...leftOut,
    },
  };
}

/**
 * A task is up to date if no change to the spec is about to replace it. Besides a new template, that
 * can be a placement constraint or a change to a service that it depends on.
 */
function createUpdatedTest(
  { state, observations }: ClusterFacts,
  service: Service,
  desired: readonly Task[],
): (task: Task) => boolean {
  // Compare templates, not numbers: after a rollback, the old tasks are up to date again.
  const isCurrent = (task: Task) =>
    areRevisionsEquivalent(service, task.revision, service.revision);
  if (isJobMode(service.spec.mode)) return isCurrent;
  if (service.spec.update.pods !== undefined)
    return (task) => isCurrent(task) || isExemptFromUpdate(service.spec, task.slot);
  const replaced = new Set(desired.filter(isCurrent).map(({ replaces }) => replaces));
  return (task) => {
    const node = state.nodes.get(task.nodeId);
    const report = observations.reports.get(task.nodeId);
    if (node !== undefined && findUnmetConstraint(service.spec, { node, report })) return false;
    return isCurrent(task) && (!replaced.has(task.id) || isVacating(node));
  };
}

export function pendingFields(
  reasons: readonly PendingReason[],
): Pick<ServiceView, "pending" | "pendingReasons"> {
  return {
    pending: reasons.map(({ message }) => message),
    ...(reasons.length > 0 && { pendingReasons: [...reasons] }),
  };
}

export function desiredCount({ state, observations }: ClusterFacts, service: Service): number {
  const { spec } = service;
  if (spec.isStopped === true) return 0;
  if (spec.mode.kind === "replicated") return desiredReplicas(service);
  const isEligible = (node: ClusterNode) =>
    !isDownStatus(memberStatus(observations, node.id)) &&
    node.eligibility === "active" &&
    findUnmetConstraint(spec, { node, report: observations.reports.get(node.id) }) === undefined;
  return [...state.nodes.values()].filter(isEligible).length;
}

function listEndpoints(facts: ClusterFacts, service: Service): string[] {
  const ports = listPublishedPortsOf(facts.state, service).map(formatPortMapping);
  const urls = listRulesOf(facts.state, service).flatMap((rule) => listIngressUrls(facts, rule));
  return [...ports, ...new Set(urls)];
}

type TaskFilter = {
  readonly namespace?: string | undefined;
  readonly service?: string | undefined;
};

export function taskViews(facts: ClusterFacts, filter: TaskFilter): TaskView[] {
  return finishSteps(taskViewsInSteps(facts, filter));
}

export function* taskViewsInSteps(facts: ClusterFacts, filter: TaskFilter): Steps<TaskView[]> {
  const views: TaskView[] = [];
  for (const [key, tasks] of tasksByService(facts.state)) {
    const { namespace, name } = splitServiceKey(key);
    if (filter.namespace !== undefined && filter.namespace !== namespace) continue;
    if (filter.service !== undefined && filter.service !== name) continue;
    for (const task of tasks) {
      views.push(taskView(facts, task));
      yield;
    }
  }
  return views.sort(
    (a, b) =>
      compareText(a.namespace, b.namespace) ||
      compareText(a.service, b.service) ||
      a.slot - b.slot ||
      compareText(a.createdAt, b.createdAt) ||
      compareText(a.id, b.id),
  );
}

export function taskView(facts: ClusterFacts, task: Task): TaskView {
  const { state, observations } = facts;
  const { namespace, name } = splitServiceKey(task.service);
  const service = state.services.get(task.service);
  const status = statusOf(observations, task);
  const isReachable = hasCurrentReport(facts.observations, task.nodeId, facts.nowMs ?? 0);
  const shown = displayStatus(task, isReachable, status);
  const failure = reportedFailure(isReachable ? status : undefined) ?? storedFailureOf(task);
  const pod = podIdentity(state, task);
  return {
    id: task.id,
    name: taskName(state, task),
    ...(pod && { pod: pod.name }),
    ...(service?.spec.network?.aliases && { containerNames: containerNames(state, task) }),
    namespace,
    service: name,
    slot: task.slot,
    revision: task.revision,
    desired: task.desired,
    status: shown,
    ...(shown === "stopping" && isGone(observations, task, status) && { hasStopped: true }),
    phase: displayPhase(task, isReachable, status),
    run: task.run ?? null,
    placement: task.placement ?? "",
    createdAtIndex: task.createdAtIndex ?? null,
    health: status?.health ?? "none",
    isStandby: service !== undefined && !getsTraffic(service, task.revision),
    hasUnnamedVolumes: status?.holdsVolumes === true,
    ...(isReachable && impairmentFields(status)),
    restarts: status?.restarts ?? 0,
    node: nodeName(state, task.nodeId),
    nodeId: task.nodeId,
    image: templateOf(state, task)?.image ?? "",
    containerId: status?.containerId ?? null,
    containers: containerViews(templateOf(state, task), status),
    ...taskNetworkView(state, task, isReachable ? status?.network : undefined),
    ports: formatHostPorts(
      templateOf(state, task),
      status,
      facts.observations.reports.get(task.nodeId),
    ),
    exitCode: task.result?.exitCode ?? status?.exitCode ?? null,
    message: taskMessage(facts, task, isReachable ? status : undefined),
    ...(failure && { failure }),
    reason: task.reason,
    createdAt: formatIsoTime(task.createdAtMs),
  };
}

/** Whether the task's node has applied the stop and no longer reports the task. */
function isGone(
  { reports }: Observations,
  { nodeId, stoppedAtIndex }: Task,
  status: TaskStatus | undefined,
): boolean {
  if (status !== undefined || stoppedAtIndex === undefined) return false;
  return (reports.get(nodeId)?.appliedIndex ?? 0) >= stoppedAtIndex;
}

function impairmentFields({
  isPaused,
  isInStartGrace,
  throttledPercent,
}: Partial<TaskStatus> = {}): Pick<TaskView, "isPaused" | "isInStartGrace" | "throttledPercent"> {
  return {
    ...(isPaused && { isPaused }),
    ...(isInStartGrace && { isInStartGrace }),
    ...(throttledPercent !== undefined && { throttledPercent }),
  };
}

/** Explains a task's status. Omit `status` for an unreachable node, since it may be stale. */
function taskMessage(
  { state, observations }: ClusterFacts,
  { nodeId, stopReason, result }: Task,
  status: TaskStatus | undefined,
): string {
  const known = status?.message || stopReason || result?.message;
  if (known) return known;
  const node = nodeName(state, nodeId);
  if (memberStatus(observations, nodeId) !== "alive") return `${node} is not responding`;
  const isEngineSilent = observations.reports.get(nodeId)?.isEngineSilent === true;
  return isEngineSilent ? `the container engine of ${node} is not responding` : "";
}

/** The failure that {@link taskMessage} quotes if the task's node reports none. */
function storedFailureOf(task: Task): TaskFailure | undefined {
  if (task.stopReason) return stopFailureOf(task);
  return task.result && resultFailureOf(task.result);
}

/**
 * A committed result holds even if the node is unreachable, but only the node can confirm that a
 * stopped task is gone.
 */
function displayStatus(
  task: Task,
  isReachable: boolean,
  status: TaskStatus | undefined,
): TaskView["status"] {
  const { result, desired } = task;
  const isKnown = result !== undefined && (desired === "running" || isReachable);
  if (isKnown) return result.outcome === "succeeded" ? "completed" : "failed";
  if (!isReachable) return "unknown";
  // A failed task is kept for a while to show why it failed.
  if (wasStoppedAsFailed(task) && status?.containerId === undefined) return "failed";
  // A stopped task whose container is gone is not pending.
  return status?.phase ?? (desired === "running" ? "pending" : "stopping");
}

/** Maps the status to the five pod phases of Kubernetes. */
function displayPhase(
  task: Task,
  isReachable: boolean,
  status: TaskStatus | undefined,
): TaskView["phase"] {
  switch (displayStatus(task, isReachable, status)) {
    case "running":
    case "stopping":
      return "Running";
    case "completed":
      return "Succeeded";
    case "failed":
      return "Failed";
    case "unknown":
      return "Unknown";
    default:
      return hasPodStarted(status) ? "Running" : "Pending";
  }
}

/** A sandboxed pod stays `Running` while its containers restart. */
function hasPodStarted(status: TaskStatus | undefined): boolean {
  return (
    status?.containers?.every(
      ({ lifecycle }) => lifecycle && (!lifecycle.waitReason || lifecycle.lastExit),
    ) ?? false
  );
}

/** Whether a task is serving. One whose status is shown as unknown does not count. */
export function isServingNow(facts: ClusterFacts, task: Task): boolean {
  const status = statusOf(facts.observations, task);
  return (
    status !== undefined &&
    isServing(status) &&
    hasCurrentReport(facts.observations, task.nodeId, facts.nowMs ?? 0)
  );
}

/** Whether a task exited successfully and will not be restarted. */
export function hasCompleted({ observations }: ClusterFacts, task: Task): boolean {
  return isCompletedReplica(task) || statusOf(observations, task)?.phase === "completed";
}

function hasContainer(observations: Observations, task: Task): boolean {
  const status = statusOf(observations, task);
  return (
    status !== undefined &&
    status.phase !== "completed" &&
    status.phase !== "failed" &&
    !isDownStatus(memberStatus(observations, task.nodeId))
  );
}

/** Builds the views of a pod's containers. Those that its node has not reported are `waiting`. */
function containerViews(
  template: TaskTemplate | undefined,
  status: TaskStatus | undefined,
): TaskView["containers"] {
  if (template?.pod === undefined) return [];
  const known = new Map((status?.containers ?? []).map((each) => [each.name, each]));
  return containersOf(template).map(({ name, role, template: { image } }) => {
    const { state = "waiting", health = "none", containerId, exitCode } = known.get(name) ?? {};
    return {
      name,
      role,
      status: state,
      health,
      image,
      containerId: containerId ?? null,
      exitCode: exitCode ?? null,
    };
  });
}
