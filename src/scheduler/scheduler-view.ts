// The scheduler's read-only view of the cluster for one pass, including when tasks count as lost.

import type { NodeId, ServiceKey, TaskId } from "../lib/index.ts";
import { fenceNoticeMs, PortClaims } from "../model/spec/index.ts";
import {
  areRevisionsEquivalent,
  type ClusterNode,
  type ClusterState,
  compareText,
  isServing,
  type Member,
  type MemberStatus,
  maxAwaitedTasks,
  nodeName,
  type Observations,
  type Service,
  type Task,
  type TaskStatus,
} from "../model/state/index.ts";
import type { SchedulingReport } from "./scheduling-report.ts";

export type SchedulerSettings = {
  /** How long a node must be marked failed before its tasks are replaced. */
  readonly replaceAfterMs: number;
  /** Or, if that is sooner, how long a failed node must have been suspect or failed in total. */
  readonly replaceSilentAfterMs: number;
  /**
   * The delay if only the daemon exited or left. Its containers keep running, and it usually
   * returns.
   */
  readonly replaceEndedAfterMs: number;
  /** The delay for a node that this leader has never seen, since gossip may still be converging. */
  readonly replaceUnknownAfterMs: number;
  /**
   * The delay for a node that reports an unresponsive container engine, and so cannot restart
   * tasks.
   */
  readonly replaceEngineSilentAfterMs: number;
};

export const defaultSchedulerSettings: SchedulerSettings = {
  replaceAfterMs: 5_000,
  replaceSilentAfterMs: 5_000,
  replaceEndedAfterMs: 10_000,
  replaceUnknownAfterMs: 15_000,
  replaceEngineSilentAfterMs: 10_000,
};

/**
 * The delay for a node that goes down during an upgrade. A failed upgrade rolls back within this
 * time.
 */
const upgradeGraceMs = 60_000;

export type SchedulerViewInput = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** Wall clock, ms. */
  readonly now: number;
  readonly settings: SchedulerSettings;
  /** When this node became leader. A node that it has never seen counts as missing since then. */
  readonly leaderSinceMs: number;
  /** How long this leader has seen each node as suspect, failed, or with an unresponsive engine. */
  readonly silentForMs?: ReadonlyMap<NodeId, number>;
  /** How long this leader has seen each task as stopped. Defaults to 0. */
  readonly stoppedForMs?: ReadonlyMap<TaskId, number>;
};

/** The replicated and observed state of one node. */
export type NodeInfo = {
  readonly node: ClusterNode;
  readonly status: MemberStatus;
  readonly report: SchedulingReport | undefined;
  /**
   * The wall-clock time at which its tasks count as lost. Undefined while it is healthy or only
   * suspect.
   */
  readonly lostAtMs: number | undefined;
  /**
   * The wall-clock time at which this leader learned of the status or the engine outage. Absent if
   * it has never seen the node.
   */
  readonly sinceMs?: number;
};

/** The desired and observed state, indexed for one scheduling pass. */
export class SchedulerView {
  readonly state: ClusterState;
  readonly now: number;
  readonly nodes: ReadonlyMap<NodeId, NodeInfo>;
  /** Sorted by id, so that ties are broken deterministically. */
  readonly nodesInOrder: readonly NodeInfo[];
  /** The ports that services publish on every node, which no task can use as host ports. */
  readonly publishedPorts: PortClaims<ServiceKey>;
  /** The lowest priority of any service. A service at this priority cannot preempt. */
  readonly lowestPriority: number;
  readonly #statuses: ReadonlyMap<TaskId, TaskStatus>;
  readonly #leaderSinceMs: number;
  readonly #stoppedForMs: ReadonlyMap<TaskId, number>;

  constructor(input: SchedulerViewInput) {
    this.#leaderSinceMs = input.leaderSinceMs;
    this.#stoppedForMs = input.stoppedForMs ?? new Map();
    this.state = input.state;
    this.now = input.now;
    this.nodes = new Map(
      [...input.state.nodes.values()].map((node) => [node.id, buildNodeInfo(node, input)]),
    );
    this.nodesInOrder = [...this.nodes.values()].sort((a, b) => compareText(a.node.id, b.node.id));
    this.publishedPorts = collectPublishedPorts(input.state);
    this.lowestPriority = findLowestPriority(input.state);
    this.#statuses = indexStatuses(input);
  }

  /** The status that the task's own node last reported. */
  status(task: Task): TaskStatus | undefined {
    return this.#statuses.get(task.id);
  }

  isAlive(nodeId: NodeId): boolean {
    return this.nodes.get(nodeId)?.status === "alive";
  }

  /** Whether the task's node has been down long enough for the task to be replaced. */
  isLost(task: Task): boolean {
    const lostAtMs = this.lostAtMs(task);
    return lostAtMs !== undefined && lostAtMs <= this.now;
  }

  /**
   * The wall-clock time at which a task counts as lost under its service's failover settings, if
   * any.
   */
  lostAtMs(task: Task): number | undefined {
    const node = this.nodes.get(task.nodeId);
    if (node?.lostAtMs === undefined) return undefined;
    const failover = this.state.services.get(task.service)?.spec.failover;
    // A node without its engine cannot enforce the lease, so only the engine can confirm the stop.
    if (failover?.isFenced === true && node.status === "alive") return undefined;
    if (failover?.afterMs === undefined) return node.lostAtMs;
    const afterMs = failover.isFenced === true ? fenceNoticeMs : failover.afterMs;
    // An unknown node was never seen to fail, and gossip may still be converging.
    if (node.sinceMs === undefined) return Math.max(node.lostAtMs, this.#leaderSinceMs + afterMs);
    // This is safe with fencing: the lease counts from the stop, however late that is committed.
    const isUpgrading = node.status !== "alive" && node.report?.isUpgrading === true;
    return Math.max(node.sinceMs + afterMs, isUpgrading ? node.lostAtMs : -Infinity);
  }

  /** The name of a task's node. Messages use it, since task ids mean nothing to users. */
  nodeNameOf(task: Task): string {
    return nodeName(this.state, task.nodeId);
  }

  /** The component that a lost task was lost with, as worded in its stop reason. */
  lostComponent(task: Task): "node" | "node's container engine" {
    return this.isAlive(task.nodeId) ? "node's container engine" : "node";
  }

  /** How long this leader has seen the task as stopped, by its monotonic clock. */
  stoppedForMs(task: Task): number {
    return this.#stoppedForMs.get(task.id) ?? 0;
  }

  /** Whether a task is serving or has completed, on a live node. */
  isReady(task: Task): boolean {
    const status = this.status(task);
    if (status === undefined || !this.#isReachable(task)) return false;
    return isServing(status) || status.phase === "completed";
  }

  /** When a task became ready, capped at `now` because its node's clock may be ahead. */
  readySinceMs(task: Task): number | undefined {
    const status = this.status(task);
    if (status === undefined || !this.isReady(task)) return undefined;
    return Math.min(this.now, Math.max(status.sinceMs, task.createdAtMs));
  }

  /** Whether every live node has seen the task serving, and so may route requests to it. */
  isRoutedEverywhere(task: Task): boolean {
    const createdAtIndex = task.createdAtIndex ?? 0;
    for (const { status, report } of this.nodes.values()) {
      if (status !== "alive" || report === undefined) continue;
      if (report.routesIndex < createdAtIndex) return false;
      const awaited = report.awaited ?? [];
      if (awaited.length >= maxAwaitedTasks || awaited.includes(task.id)) return false;
    }
    return true;
  }

  /**
   * Whether a stopped task's node has applied the stop and confirmed that the task no longer runs.
   */
  hasEnded(task: Task): boolean {
    const node = this.nodes.get(task.nodeId);
    if (node === undefined) return true;
    // A report from before the stop, or from a node without its engine, may omit a running task.
    if (node.report === undefined || task.stoppedAtIndex === undefined) return false;
    if (node.report.isEngineSilent === true) return false;
    if (node.report.appliedIndex < task.stoppedAtIndex) return false;
    const status = this.status(task);
    return status === undefined || status.phase === "completed" || status.phase === "failed";
  }

  /** Whether the task's container may still exist: it was reported and has not terminated. */
  mayStillRun(task: Task): boolean {
    const status = this.status(task);
    if (status === undefined || !this.#isReachable(task)) return false;
    return status.phase !== "completed" && status.phase !== "failed";
  }

  #isReachable(task: Task): boolean {
    return this.isAlive(task.nodeId) && !this.isLost(task);
  }
}

/**
 * Whether tasks of `revision` match the current spec. A rollback creates a new revision from an old
 * template, and tasks that already have that template are kept. A restart outdates them all.
 */
export function isUpToDate(service: Service, revision: number): boolean {
  if (revision === service.revision) return true;
  const known = upToDateCache.get(service) ?? new Map<number, boolean>();
  upToDateCache.set(service, known);
  const before = known.get(revision);
  if (before !== undefined) return before;
  const isSame = areRevisionsEquivalent(service, revision, service.revision);
  known.set(revision, isSame);
  return isSame;
}

/** Memoizes {@link isUpToDate}, so that templates are compared once per version of a service. */
const upToDateCache = new WeakMap<Service, Map<number, boolean>>();

function buildNodeInfo(node: ClusterNode, input: SchedulerViewInput): NodeInfo {
  const member = input.observations.members.get(node.id);
  const report = input.observations.reports.get(node.id);
  if (member === undefined) {
    const lostAtMs = input.leaderSinceMs + input.settings.replaceUnknownAfterMs;
    return { node, status: "failed", report, lostAtMs };
  }
  const { status } = member;
  const silentForMs = input.silentForMs?.get(node.id);
  if (status === "alive" && silentForMs !== undefined && report?.isEngineSilent === true) {
    const sinceMs = input.now - silentForMs;
    const lostAtMs = sinceMs + input.settings.replaceEngineSilentAfterMs;
    return { node, status, report, lostAtMs, sinceMs };
  }
  return {
    node,
    status,
    report,
    lostAtMs: computeLostAtMs(node, member, input),
    sinceMs: member.sinceMs,
  };
}

/**
 * Computes when a node's tasks count as lost. Time spent in failure detection counts toward the
 * delay. If only the daemon exited, its containers keep serving through the proxy, so it gets time
 * to restart even on a busy host.
 */
function computeLostAtMs(
  { id }: ClusterNode,
  { status, sinceMs, isGone = false }: Member,
  { settings, silentForMs, now, observations }: SchedulerViewInput,
): number | undefined {
  if (status !== "failed" && status !== "left") return undefined;
  if (observations.reports.get(id)?.isUpgrading) return sinceMs + upgradeGraceMs;
  if (status === "left" || isGone) return sinceMs + settings.replaceEndedAfterMs;
  const deadlineMs = sinceMs + settings.replaceAfterMs;
  const forMs = silentForMs?.get(id);
  if (forMs === undefined) return deadlineMs;
  return Math.min(deadlineMs, now - forMs + settings.replaceSilentAfterMs);
}

function indexStatuses({
  state,
  observations,
}: SchedulerViewInput): ReadonlyMap<TaskId, TaskStatus> {
  const statuses = new Map<TaskId, TaskStatus>();
  for (const [reporter, report] of observations.reports) {
    for (const status of report.tasks) {
      // Trust a node's report only for its own tasks.
      if (state.tasks.get(status.taskId)?.nodeId === reporter) {
        statuses.set(status.taskId, status);
      }
    }
  }
  return statuses;
}

export function priorityOf(service: Service | undefined): number {
  return service?.spec.placement.priority ?? 0;
}

function findLowestPriority({ services }: ClusterState): number {
  let lowest = Number.POSITIVE_INFINITY;
  for (const service of services.values()) lowest = Math.min(lowest, priorityOf(service));
  return lowest;
}

function collectPublishedPorts(state: ClusterState): PortClaims<ServiceKey> {
  const ports = new PortClaims<ServiceKey>();
  for (const [key, { spec }] of state.services) {
    for (const port of spec.ports) ports.add(port, key);
  }
  return ports;
}
