// Corrects the timestamps in the scheduler's input for clock skew and clock steps.

import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import type {
  ClusterState,
  Member,
  Observations,
  Service,
  Task,
  TaskStatus,
} from "../../model/state/index.ts";

type Now = { readonly wallMs: number; readonly monotonicMs: number };

/** When something entered its current state. */
type Begun = {
  /** The reported time, by the reporter's wall clock. */
  readonly saidMs: number;
  readonly what: string;
  /** The same time on this leader's monotonic clock. */
  readonly atMs: number;
};

/** Allowance for propagation delay and for the skew between synchronized clocks. */
const toleranceMs = 1_000;

/**
 * Rebases timestamps onto this leader's wall clock. Clocks differ between nodes and may be stepped,
 * which could turn a five-second wait into a day, or into none. A change that this leader observed
 * is timed on its monotonic clock. An earlier one keeps its reported time, capped at now.
 */
export class WallTimes {
  #tasks = new Map<string, Begun>();
  #services = new Map<string, Begun>();
  #statuses = new Map<string, Begun>();
  #members = new Map<string, Begun>();
  /** The live nodes that had a report in the previous pass. */
  #heard: ReadonlySet<NodeId> = new Set();

  /**
   * Returns the input with times comparable to this node's clock. Unchanged objects keep their
   * identity.
   */
  inThePast(
    { state, observations }: { readonly state: ClusterState; readonly observations: Observations },
    now: Now,
  ): { readonly state: ClusterState; readonly observations: Observations } {
    const created = new Ages(this.#tasks, now);
    const tasks = changed(state.tasks, (task) => taskInThePast(task, created));
    const stamps = new Ages(this.#services, now);
    const services = changed(state.services, (service, key) =>
      serviceInThePast(key, service, stamps),
    );
    this.#services = stamps.after;
    const changes = new Ages(this.#members, now);
    const members = changed(observations.members, (member, node): Member => {
      const sinceMs = changes.begun(node, member.status, member.sinceMs);
      return sinceMs === member.sinceMs ? member : { ...member, sinceMs };
    });
    const phases = new Ages(this.#statuses, now);
    const reports = changed(observations.reports, (report, node) => {
      const isWitnessed = this.#heard.has(node);
      let hasOther = false;
      const statuses = report.tasks.map((status) => {
        const next = statusInThePast(status, phases, isWitnessed);
        if (next !== status) hasOther = true;
        return next;
      });
      return hasOther ? { ...report, tasks: statuses } : report;
    });
    this.#tasks = created.after;
    this.#members = changes.after;
    this.#statuses = phases.after;
    this.#heard = new Set(
      [...observations.reports.keys()].filter(
        (node) => observations.members.get(node)?.status === "alive",
      ),
    );
    const isSame = members === observations.members && reports === observations.reports;
    return {
      state:
        tasks === state.tasks && services === state.services
          ? state
          : { ...state, tasks, services },
      observations: isSame ? observations : { members, reports },
    };
  }
}

/** Carries the transitions of one kind of object from the previous pass to this one. */
class Ages {
  readonly after = new Map<string, Begun>();
  readonly #before: ReadonlyMap<string, Begun>;
  readonly #now: Now;

  constructor(before: ReadonlyMap<string, Begun>, now: Now) {
    this.#before = before;
    this.#now = now;
  }

  /** Returns the time of a transition by this node's current wall clock. */
  begun(id: string, what: string, saidMs: number, isWitnessed = false): number {
    const { wallMs, monotonicMs } = this.#now;
    const before = this.#before.get(id);
    const isKnown = before?.saidMs === saidMs && before.what === what;
    const ageMs = isWitnessed ? 0 : Math.max(0, wallMs - saidMs);
    const begun = isKnown ? before : { saidMs, what, atMs: monotonicMs - ageMs };
    this.after.set(id, begun);
    const sinceMs = wallMs - (monotonicMs - begun.atMs);
    const isRight = saidMs <= wallMs && Math.abs(sinceMs - saidMs) <= toleranceMs;
    return isRight ? saidMs : sinceMs;
  }
}

function taskInThePast(task: Task, ages: Ages): Task {
  const createdAtMs = ages.begun(task.id, "created", task.createdAtMs);
  const { result } = task;
  const atMs =
    result === undefined ? undefined : ages.begun(`${task.id} ended`, result.outcome, result.atMs);
  if (createdAtMs === task.createdAtMs && atMs === result?.atMs) return task;
  const ended = result === undefined || atMs === undefined ? {} : { result: { ...result, atMs } };
  return { ...task, createdAtMs, ...ended };
}

/** Corrects the times that the scheduler waits from: the last traffic switch, revision and run. */
function serviceInThePast(key: ServiceKey, service: Service, ages: Ages): Service {
  const { traffic, revisions = [], runs = [] } = service;
  const [revision, run] = [revisions.at(-1), runs.at(-1)];
  let next = service;
  if (traffic !== undefined) {
    const sinceMs = ages.begun(`${key} traffic`, "switched", traffic.sinceMs);
    if (sinceMs !== traffic.sinceMs) next = { ...next, traffic: { ...traffic, sinceMs } };
  }
  if (revision?.atMs !== undefined) {
    const atMs = ages.begun(`${key} revision`, "created", revision.atMs);
    if (atMs !== revision.atMs)
      next = { ...next, revisions: revisions.with(-1, { ...revision, atMs }) };
  }
  if (run?.endedAtMs !== undefined) {
    const endedAtMs = ages.begun(`${key} run`, "ended", run.endedAtMs);
    if (endedAtMs !== run.endedAtMs) next = { ...next, runs: runs.with(-1, { ...run, endedAtMs }) };
  }
  return next;
}

function statusInThePast(status: TaskStatus, ages: Ages, isWitnessed: boolean): TaskStatus {
  const { taskId, phase, health } = status;
  const what = `${phase} ${health}`;
  const sinceMs = ages.begun(taskId, what, status.sinceMs, isWitnessed);
  return sinceMs === status.sinceMs ? status : { ...status, sinceMs };
}

/** Maps the values of a map. Returns the same map if no value changes. */
function changed<Key extends NodeId | ServiceKey | TaskId, Value>(
  map: ReadonlyMap<Key, Value>,
  change: (value: Value, key: Key) => Value,
): ReadonlyMap<Key, Value> {
  let next: Map<Key, Value> | undefined;
  for (const [key, value] of map) {
    const other = change(value, key);
    if (other === value) continue;
    next ??= new Map(map);
    next.set(key, other);
  }
  return next ?? map;
}
