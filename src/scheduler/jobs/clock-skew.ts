// Corrects the timestamps in the scheduler's input for clock skew and clock steps.

import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import { diffMaps, type MapChange } from "../../lib/persistent-map.ts";
import {
  type ClusterState,
  emptyClusterState,
  type Member,
  noObservations,
  type Observations,
  type Service,
  type Task,
  type TaskStatus,
} from "../../model/state/index.ts";
import { statusesById } from "../../model/state/observations.ts";

export type Now = { readonly wallMs: number; readonly monotonicMs: number };

type Cluster = { readonly state: ClusterState; readonly observations: Observations };

/** Allowance for propagation delay and for the skew between synchronized clocks. */
const toleranceMs = 1_000;

const noCluster: Cluster = { state: emptyClusterState, observations: noObservations };

/** A timestamp that the scheduler waits from. */
type Field<Value> = {
  readonly get: (value: Value) => number | undefined;
  readonly set: (value: Value, timeMs: number) => Value;
  /** The state that began at that time, if there are several. */
  readonly state?: (value: Value) => string;
};

const taskFields: readonly Field<Task>[] = [
  { get: (task) => task.createdAtMs, set: (task, createdAtMs) => ({ ...task, createdAtMs }) },
  {
    get: (task) => task.result?.atMs,
    set: (task, atMs) => (task.result ? { ...task, result: { ...task.result, atMs } } : task),
  },
];

const serviceFields: readonly Field<Service>[] = [
  {
    get: (service) => service.traffic?.sinceMs,
    set: (service, sinceMs) =>
      service.traffic ? { ...service, traffic: { ...service.traffic, sinceMs } } : service,
  },
  {
    get: (service) => service.revisions?.at(-1)?.atMs,
    set: (service, atMs) => ({ ...service, revisions: changeLast(service.revisions, { atMs }) }),
  },
  {
    get: (service) => service.spec.batch && service.runs?.at(-1)?.startedAtMs,
    set: (service, startedAtMs) => ({
      ...service,
      runs: changeLast(service.runs, { startedAtMs }),
    }),
  },
  {
    get: (service) => service.runs?.at(-1)?.endedAtMs,
    set: (service, endedAtMs) => ({ ...service, runs: changeLast(service.runs, { endedAtMs }) }),
  },
];

function changeLast<Item>(items: readonly Item[] | undefined, change: Partial<Item>): Item[] {
  return (items ?? []).map((item, i, all) =>
    i === all.length - 1 ? { ...item, ...change } : item,
  );
}

function sinceField<Value extends { readonly sinceMs: number }>(
  state: (value: Value) => string,
): Field<Value> {
  return { get: (value) => value.sinceMs, set: (value, sinceMs) => ({ ...value, sinceMs }), state };
}

/**
 * Rebases timestamps onto this leader's wall clock. Clocks differ between nodes and may be stepped,
 * which could turn a five-second wait into a day, or into none. A change that this leader observed
 * is timed on its monotonic clock. An earlier one keeps its reported time, capped at now.
 *
 * An object's corrections change only when the object or `offsetMs` does.
 */
export class ClockSkewCorrector {
  readonly tasks = new Corrections<TaskId, Task>(taskFields);
  readonly services = new Corrections<ServiceKey, Service>(serviceFields);
  readonly members = new Corrections<NodeId, Member>([sinceField(({ status }) => status)]);
  readonly statuses = new Corrections<TaskId, TaskStatus>([
    sinceField(({ phase, health }) => `${phase} ${health}`),
  ]);
  #last = noCluster;
  #offsetMs = 0;

  /** The wall clock minus the monotonic clock, as of the last step beyond the tolerance. */
  get offsetMs(): number {
    return this.#offsetMs;
  }

  /** Updates the corrections from what changed since the last call. It can pause at each yield. */
  *observe(cluster: Cluster, { wallMs, monotonicMs }: Now): Generator<undefined, void> {
    const stepMs = Math.round(wallMs - monotonicMs) - this.#offsetMs;
    if (Math.abs(stepMs) > toleranceMs) {
      this.#offsetMs += stepMs;
      yield* this.#visitChanges(noCluster, this.#last, (corrections, { key, after }) => {
        if (after !== undefined) corrections.shift(key, after, stepMs, wallMs);
      });
    }
    yield* this.#visitChanges(this.#last, cluster, (corrections, change, wasObserved = false) =>
      corrections.update(change, wasObserved, wallMs),
    );
    this.#last = cluster;
  }

  *#visitChanges(
    { state, observations: { members, reports } }: Cluster,
    next: Cluster,
    visit: <K, V>(
      corrections: Corrections<K, V>,
      change: MapChange<K, V>,
      wasObserved?: boolean,
    ) => void,
  ): Generator<undefined, void> {
    for (const change of diffMaps(state.tasks, next.state.tasks)) {
      visit(this.tasks, change);
      yield;
    }
    for (const change of diffMaps(state.services, next.state.services))
      visit(this.services, change);
    for (const change of diffMaps(members, next.observations.members)) visit(this.members, change);
    for (const { key, before, after } of diffMaps(reports, next.observations.reports)) {
      const wasObserved = before !== undefined && members.get(key)?.status === "alive";
      for (const change of diffMaps(statusesById(before), statusesById(after)))
        visit(this.statuses, change, wasObserved);
      yield;
    }
  }
}

/** The corrected times of one kind of object. Accurate times are not stored. */
class Corrections<Key, Value> {
  readonly #fields: readonly (Field<Value> & { readonly timesMs: Map<Key, number> })[];

  constructor(fields: readonly Field<Value>[]) {
    this.#fields = fields.map((field) => ({ ...field, timesMs: new Map() }));
  }

  /** Returns the value with corrected times, or the value itself if they are accurate. */
  apply(key: Key, value: Value): Value {
    let corrected = value;
    for (const { timesMs, set } of this.#fields) {
      const timeMs = timesMs.get(key);
      if (timeMs !== undefined) corrected = set(corrected, timeMs);
    }
    return corrected;
  }

  update(
    { key, before, after }: MapChange<Key, Value>,
    wasObserved: boolean,
    wallMs: number,
  ): void {
    for (const { get, state, timesMs } of this.#fields) {
      if (before && after && get(before) === get(after) && state?.(before) === state?.(after))
        continue;
      timesMs.delete(key);
      const reportedMs = after === undefined ? undefined : get(after);
      if (reportedMs === undefined) continue;
      const isWrong = wasObserved ? !isAccurate(reportedMs, wallMs, wallMs) : reportedMs > wallMs;
      if (isWrong) timesMs.set(key, wallMs);
    }
  }

  /** Keeps a value's ages across a step of the wall clock. */
  shift(key: Key, value: Value, stepMs: number, wallMs: number): void {
    for (const { get, timesMs } of this.#fields) {
      const reportedMs = get(value);
      if (reportedMs === undefined) continue;
      const timeMs = (timesMs.get(key) ?? reportedMs) + stepMs;
      if (isAccurate(reportedMs, timeMs, wallMs)) timesMs.delete(key);
      else timesMs.set(key, timeMs);
    }
  }
}

function isAccurate(reportedMs: number, actualMs: number, wallMs: number): boolean {
  return reportedMs <= wallMs && Math.abs(actualMs - reportedMs) <= toleranceMs;
}
