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
type Transition = {
  /** The reported time, by the reporter's wall clock. */
  readonly reportedMs: number;
  readonly state: string;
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
export class ClockSkewCorrector {
  #tasks = new Map<string, Transition>();
  #services = new Map<string, Transition>();
  #statuses = new Map<string, Transition>();
  #members = new Map<string, Transition>();
  /** The live nodes that had a report in the previous pass. */
  #reporting: ReadonlySet<NodeId> = new Set();

  /**
   * Returns the input with times comparable to this node's clock. Unchanged objects keep their
   * identity.
   */
  correct(
    { state, observations }: { readonly state: ClusterState; readonly observations: Observations },
    now: Now,
  ): { readonly state: ClusterState; readonly observations: Observations } {
    const created = new TransitionTable(this.#tasks, now);
    const tasks = mapValues(state.tasks, (task) => correctTask(task, created));
    const stamps = new TransitionTable(this.#services, now);
    const services = mapValues(state.services, (service, key) =>
      correctService(key, service, stamps),
    );
    this.#services = stamps.after;
    const changes = new TransitionTable(this.#members, now);
    const members = mapValues(observations.members, (member, node): Member => {
      const sinceMs = changes.rebase(node, member.status, member.sinceMs);
      return sinceMs === member.sinceMs ? member : { ...member, sinceMs };
    });
    const phases = new TransitionTable(this.#statuses, now);
    const reports = mapValues(observations.reports, (report, node) => {
      const wasObserved = this.#reporting.has(node);
      let hasChanged = false;
      const statuses = report.tasks.map((status) => {
        const next = correctStatus(status, phases, wasObserved);
        if (next !== status) hasChanged = true;
        return next;
      });
      return hasChanged ? { ...report, tasks: statuses } : report;
    });
    this.#tasks = created.after;
    this.#members = changes.after;
    this.#statuses = phases.after;
    this.#reporting = new Set(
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
class TransitionTable {
  readonly after = new Map<string, Transition>();
  readonly #before: ReadonlyMap<string, Transition>;
  readonly #now: Now;

  constructor(before: ReadonlyMap<string, Transition>, now: Now) {
    this.#before = before;
    this.#now = now;
  }

  /** Returns the time of a transition by this node's current wall clock. */
  rebase(id: string, state: string, reportedMs: number, wasObserved = false): number {
    const { wallMs, monotonicMs } = this.#now;
    const before = this.#before.get(id);
    const isKnown = before?.reportedMs === reportedMs && before.state === state;
    const ageMs = wasObserved ? 0 : Math.max(0, wallMs - reportedMs);
    const transition = isKnown ? before : { reportedMs, state, atMs: monotonicMs - ageMs };
    this.after.set(id, transition);
    const sinceMs = wallMs - (monotonicMs - transition.atMs);
    const isAccurate = reportedMs <= wallMs && Math.abs(sinceMs - reportedMs) <= toleranceMs;
    return isAccurate ? reportedMs : sinceMs;
  }
}

function correctTask(task: Task, transitions: TransitionTable): Task {
  const createdAtMs = transitions.rebase(task.id, "created", task.createdAtMs);
  const { result } = task;
  const atMs =
    result === undefined
      ? undefined
      : transitions.rebase(`${task.id} ended`, result.outcome, result.atMs);
  if (createdAtMs === task.createdAtMs && atMs === result?.atMs) return task;
  const ended = result === undefined || atMs === undefined ? {} : { result: { ...result, atMs } };
  return { ...task, createdAtMs, ...ended };
}

/** Corrects the times that the scheduler waits from: the last traffic switch, revision and run. */
function correctService(key: ServiceKey, service: Service, transitions: TransitionTable): Service {
  const { traffic, revisions = [], runs = [] } = service;
  const [revision, run] = [revisions.at(-1), runs.at(-1)];
  let next = service;
  if (traffic !== undefined) {
    const sinceMs = transitions.rebase(`${key} traffic`, "switched", traffic.sinceMs);
    if (sinceMs !== traffic.sinceMs) next = { ...next, traffic: { ...traffic, sinceMs } };
  }
  if (revision?.atMs !== undefined) {
    const atMs = transitions.rebase(`${key} revision`, "created", revision.atMs);
    if (atMs !== revision.atMs)
      next = { ...next, revisions: revisions.with(-1, { ...revision, atMs }) };
  }
  if (run?.endedAtMs !== undefined) {
    const endedAtMs = transitions.rebase(`${key} run`, "ended", run.endedAtMs);
    if (endedAtMs !== run.endedAtMs) next = { ...next, runs: runs.with(-1, { ...run, endedAtMs }) };
  }
  return next;
}

function correctStatus(
  status: TaskStatus,
  transitions: TransitionTable,
  wasObserved: boolean,
): TaskStatus {
  const { taskId, phase, health } = status;
  const state = `${phase} ${health}`;
  const sinceMs = transitions.rebase(taskId, state, status.sinceMs, wasObserved);
  return sinceMs === status.sinceMs ? status : { ...status, sinceMs };
}

/** Maps the values of a map. Returns the same map if no value changes. */
function mapValues<Key extends NodeId | ServiceKey | TaskId, Value>(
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
