import { type ObservedTask, runsCleanly } from "../../api/views/rollout/replica-failures.ts";
import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import { diffMaps, editMap } from "../../lib/persistent-map.ts";
import {
  type ClusterState,
  hasCurrentReport,
  inCreationOrder,
  memberStatus,
  type Observations,
  sameValue,
  type Task,
  type TaskStatus,
  tasksOf,
  tasksOnNode,
} from "../../model/state/index.ts";

/** A task joined with its observed status. The object keeps its identity until either changes. */
export type TaskObservation = ObservedTask & {
  /** The task is desired and serving, has had no failure, and is on an active node. */
  readonly isHealthy: boolean;
  /** The observer's uptime when it first saw the task in its current run and phase. */
  readonly firstSeenMs: number;
};

/** Tasks by service. A list keeps its identity until one of its tasks changes. */
export type TaskObservations = ReadonlyMap<ServiceKey, readonly TaskObservation[]>;

type NodeSnapshot = {
  /** Encodes the node properties that affect how its tasks are shown. */
  readonly fingerprint: string;
  readonly isReachable: boolean;
  readonly isActive: boolean;
  readonly reported: readonly TaskStatus[] | undefined;
  readonly statuses: ReadonlyMap<TaskId, TaskStatus>;
};

/**
 * Incrementally joins desired and observed task state. Most reports change few tasks or none, so
 * unchanged objects are reused and callers can memoize on them.
 */
export class TaskObserver {
  #tasks: ClusterState["tasks"] = new Map();
  #nodes: ReadonlyMap<NodeId, NodeSnapshot> = new Map();

  readonly #cache = new Map<
    TaskId,
    { readonly observation: TaskObservation; readonly fingerprint: string }
  >();
  #byService: TaskObservations = new Map();
  #uptimeMs = 0;

  update(
    state: ClusterState,
    observations: Observations,
    nowMs: number,
    uptimeMs: number,
  ): TaskObservations {
    this.#uptimeMs = uptimeMs;
    const before = this.#nodes;
    this.#nodes = snapshotNodes(state, observations, nowMs, before);
    const changed = new Set<ServiceKey>();
    for (const change of diffMaps(this.#tasks, state.tasks)) {
      if (change.before) changed.add(change.before.service);
      if (change.after) changed.add(change.after.service);
      else this.#cache.delete(change.key);
    }
    this.#tasks = state.tasks;
    for (const { key } of diffMaps(before, this.#nodes)) {
      for (const task of tasksOnNode(state, key)) {
        if (this.#cache.get(task.id)?.observation !== this.#observe(task))
          changed.add(task.service);
      }
    }
    const byService = editMap(this.#byService);
    for (const key of changed) {
      const list = inCreationOrder(state, tasksOf(state, key)).map((task) => this.#observe(task));
      if (list.length > 0) byService.set(key, list);
      else byService.delete(key);
    }
    this.#byService = byService.finish();
    return this.#byService;
  }

  #observe(task: Task): TaskObservation {
    const node = this.#nodes.get(task.nodeId);
    const { fingerprint = "", isReachable = false, isActive = false } = node ?? {};
    const status = node?.statuses.get(task.id);
    const cached = this.#cache.get(task.id);
    if (cached?.observation.task === task && cached.observation.status === status) {
      if (cached.fingerprint === fingerprint) return cached.observation;
    }
    const isHealthy = isActive && runsCleanly({ task, status, isReachable });
    const before = cached?.observation;
    const isSameRun =
      before?.isReachable === isReachable &&
      before.status?.restarts === status?.restarts &&
      before.status?.phase === status?.phase;
    const firstSeenMs = isSameRun ? before.firstSeenMs : this.#uptimeMs;
    const observation = { task, status, isReachable, isHealthy, firstSeenMs };
    this.#cache.set(task.id, { observation, fingerprint });
    return observation;
  }
}

/** Reuses a node's previous snapshot if nothing that affects its tasks has changed. */
function snapshotNodes(
  { nodes }: ClusterState,
  observations: Observations,
  nowMs: number,
  cached: ReadonlyMap<NodeId, NodeSnapshot>,
): ReadonlyMap<NodeId, NodeSnapshot> {
  const snapshots = new Map<NodeId, NodeSnapshot>();
  for (const { id, name, eligibility } of nodes.values()) {
    const before = cached.get(id);
    const isReachable = hasCurrentReport(observations, id, nowMs);
    const fingerprint = `${name} ${eligibility} ${memberStatus(observations, id)} ${isReachable}`;
    const reported = observations.reports.get(id)?.tasks;
    if (before?.fingerprint === fingerprint && before.reported === reported)
      snapshots.set(id, before);
    else {
      const statuses = indexStatuses(reported ?? [], before?.statuses);
      const isActive = eligibility === "active";
      snapshots.set(id, {
        fingerprint,
        isReachable,
        isActive,
        reported,
        statuses,
      });
    }
  }
  return snapshots;
}

function indexStatuses(
  reported: readonly TaskStatus[],
  before: NodeSnapshot["statuses"] | undefined,
): NodeSnapshot["statuses"] {
  return new Map(
    reported.map((status) => {
      const cached = before?.get(status.taskId);
      return [status.taskId, cached !== undefined && sameValue(cached, status) ? cached : status];
    }),
  );
}
