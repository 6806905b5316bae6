import { type ObservedTask, runsCleanly } from "../../api/views/rollout/replica-failures.ts";
import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import {
  type ClusterState,
  hasCurrentReport,
  memberStatus,
  type Observations,
  sameValue,
  type Task,
  type TaskStatus,
} from "../../model/state/index.ts";

/** A task joined with its observed status. The object keeps its identity until either changes. */
export type TaskObservation = ObservedTask & {
  /** The task is desired and serving, has had no failure, and is on an active node. */
  readonly isHealthy: boolean;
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
  #tasks: ClusterState["tasks"] | undefined;
  #nodes: ReadonlyMap<NodeId, NodeSnapshot> = new Map();
  #tasksByNode: ReadonlyMap<NodeId, readonly Task[]> = new Map();
  readonly #cache = new Map<
    TaskId,
    { readonly observation: TaskObservation; readonly fingerprint: string }
  >();
  #byService: TaskObservations = new Map();

  update(state: ClusterState, observations: Observations, nowMs: number): TaskObservations {
    const before = this.#nodes;
    this.#nodes = snapshotNodes(state, observations, nowMs, before);
    if (state.tasks !== this.#tasks) this.#rebuild(state.tasks);
    else {
      for (const [id, tasks] of this.#tasksByNode) {
        if (this.#nodes.get(id) !== before.get(id)) this.#refresh(tasks);
      }
    }
    return this.#byService;
  }

  #rebuild(tasks: ClusterState["tasks"]): void {
    this.#tasks = tasks;
    const all = [...tasks.values()];
    this.#tasksByNode = Map.groupBy(all, ({ nodeId }) => nodeId);
    const byService = new Map<ServiceKey, readonly TaskObservation[]>();
    for (const [key, own] of Map.groupBy(all, ({ service }) => service)) {
      const list = own.map((task) => this.#observe(task));
      const before = this.#byService.get(key);
      const isSame = before?.length === list.length && list.every((each, i) => each === before[i]);
      byService.set(key, isSame ? before : list);
    }
    this.#byService = byService;
    if (this.#cache.size === tasks.size) return;
    for (const id of this.#cache.keys()) if (!tasks.has(id)) this.#cache.delete(id);
  }

  #refresh(tasks: readonly Task[]): void {
    const changed = tasks.filter(
      (task) => this.#cache.get(task.id)?.observation !== this.#observe(task),
    );
    if (changed.length === 0) return;
    const byService = new Map(this.#byService);
    for (const key of new Set(changed.map(({ service }) => service))) {
      const list = byService.get(key) ?? [];
      byService.set(
        key,
        list.map(({ task }) => this.#observe(task)),
      );
    }
    this.#byService = byService;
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
    const observation = { task, status, isReachable, isHealthy };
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
