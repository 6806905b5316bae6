import { type ObservedTask, runsCleanly } from "../../api/views/rollout/replica-failures.ts";
import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import {
  type ClusterState,
  isWithinReach,
  memberStatus,
  type Observations,
  sameValue,
  type Task,
  type TaskStatus,
} from "../../model/state/index.ts";

/** A task joined with its observed status. The object keeps its identity until either changes. */
export type Sighting = ObservedTask & {
  /** The task is desired and serving, has had no failure, and is on an active node. */
  readonly isWell: boolean;
};

/** Tasks by service. A list keeps its identity until one of its tasks changes. */
export type Sightings = ReadonlyMap<ServiceKey, readonly Sighting[]>;

type Machine = {
  /** Encodes the node properties that affect how its tasks are shown. */
  readonly standing: string;
  readonly isHeard: boolean;
  readonly isActive: boolean;
  readonly reported: readonly TaskStatus[] | undefined;
  readonly statuses: ReadonlyMap<TaskId, TaskStatus>;
};

/**
 * Incrementally joins desired and observed task state. Most reports change few tasks or none, so
 * unchanged objects are reused and callers can memoize on them.
 */
export class Survey {
  #tasks: ClusterState["tasks"] | undefined;
  #machines: ReadonlyMap<NodeId, Machine> = new Map();
  #tasksByNode: ReadonlyMap<NodeId, readonly Task[]> = new Map();
  readonly #known = new Map<TaskId, { readonly sighting: Sighting; readonly standing: string }>();
  #sightings: Sightings = new Map();

  look(state: ClusterState, observations: Observations, nowMs: number): Sightings {
    const before = this.#machines;
    this.#machines = machinesOf(state, observations, nowMs, before);
    if (state.tasks !== this.#tasks) this.#lookAtAll(state.tasks);
    else {
      for (const [id, tasks] of this.#tasksByNode) {
        if (this.#machines.get(id) !== before.get(id)) this.#lookAt(tasks);
      }
    }
    return this.#sightings;
  }

  #lookAtAll(tasks: ClusterState["tasks"]): void {
    this.#tasks = tasks;
    const all = [...tasks.values()];
    this.#tasksByNode = Map.groupBy(all, ({ nodeId }) => nodeId);
    const sightings = new Map<ServiceKey, readonly Sighting[]>();
    for (const [key, own] of Map.groupBy(all, ({ service }) => service)) {
      const list = own.map((task) => this.#sightingOf(task));
      const before = this.#sightings.get(key);
      const isSame = before?.length === list.length && list.every((each, i) => each === before[i]);
      sightings.set(key, isSame ? before : list);
    }
    this.#sightings = sightings;
    if (this.#known.size === tasks.size) return;
    for (const id of this.#known.keys()) if (!tasks.has(id)) this.#known.delete(id);
  }

  #lookAt(tasks: readonly Task[]): void {
    const changed = tasks.filter(
      (task) => this.#known.get(task.id)?.sighting !== this.#sightingOf(task),
    );
    if (changed.length === 0) return;
    const sightings = new Map(this.#sightings);
    for (const key of new Set(changed.map(({ service }) => service))) {
      const list = sightings.get(key) ?? [];
      sightings.set(
        key,
        list.map(({ task }) => this.#sightingOf(task)),
      );
    }
    this.#sightings = sightings;
  }

  #sightingOf(task: Task): Sighting {
    const machine = this.#machines.get(task.nodeId);
    const { standing = "", isHeard = false, isActive = false } = machine ?? {};
    const status = machine?.statuses.get(task.id);
    const known = this.#known.get(task.id);
    if (known?.sighting.task === task && known.sighting.status === status) {
      if (known.standing === standing) return known.sighting;
    }
    const isWell = isActive && runsCleanly({ task, status, isHeard });
    const sighting = { task, status, isHeard, isWell };
    this.#known.set(task.id, { sighting, standing });
    return sighting;
  }
}

/** Reuses a node's previous snapshot if nothing that affects its tasks has changed. */
function machinesOf(
  { nodes }: ClusterState,
  observations: Observations,
  nowMs: number,
  known: ReadonlyMap<NodeId, Machine>,
): ReadonlyMap<NodeId, Machine> {
  const machines = new Map<NodeId, Machine>();
  for (const { id, name, eligibility } of nodes.values()) {
    const before = known.get(id);
    const isHeard = isWithinReach(observations, id, nowMs);
    const standing = `${name} ${eligibility} ${memberStatus(observations, id)} ${isHeard}`;
    const reported = observations.reports.get(id)?.tasks;
    if (before?.standing === standing && before.reported === reported) machines.set(id, before);
    else {
      const statuses = statusesOf(reported ?? [], before?.statuses);
      const isActive = eligibility === "active";
      machines.set(id, { standing, isHeard, isActive, reported, statuses });
    }
  }
  return machines;
}

function statusesOf(
  reported: readonly TaskStatus[],
  before: Machine["statuses"] | undefined,
): Machine["statuses"] {
  return new Map(
    reported.map((status) => {
      const known = before?.get(status.taskId);
      return [status.taskId, known !== undefined && sameValue(known, status) ? known : status];
    }),
  );
}
