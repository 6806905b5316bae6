import type { SourceEdit } from "../planted-source.ts";
import { addressBugs } from "./planted-address-bugs.ts";

/**
 * A deliberate source mutation that the cluster simulation must detect, to show that its checks
 * work.
 */
export type PlantedClusterBug = SourceEdit & {
  readonly name: string;
  /** The area that it breaks. */
  readonly section: string;
  /** The number of seeds within which it must be detected. */
  readonly seeds: number;
};

type Bug = Omit<PlantedClusterBug, "section">;

const rollout = "scheduler/rollout/rollout.ts";
const updateMonitor = "scheduler/rollout/update-monitor.ts";
const job = "scheduler/jobs/job.ts";
const planNode = "agent/plan-node.ts";

const scheduler: readonly Bug[] = [
  {
    name: "stops the old task as soon as there is a new one",
    seeds: 80,
    file: rollout,
    find: "const isDone = canTakeOver(draft, service, slotState, { task: kept, monitor });",
    replace: "const isDone = kept !== undefined;",
  },
  {
    name: "treats a task as stable as soon as it starts",
    seeds: 80,
    file: updateMonitor,
    find: "const stableAtMs = sinceMs + forMs;",
    replace: "const stableAtMs = sinceMs + 0 * forMs;",
  },
  {
    name: "does not monitor the first batch of an update",
    seeds: 80,
    file: updateMonitor,
    find: "hasPassed ??= hasFirstBatchPassed(draft, service, slots);",
    replace: "hasPassed ??= slots.length > 0;",
  },
  {
    name: "stops the old task before the new image is pulled",
    seeds: 60,
    file: "scheduler/rollout/stop-first.ts",
    find: "findAwaitedImage(draft.view, slot)",
    replace: "undefined",
  },
  {
    name: "updates all slots at once",
    seeds: 30,
    file: rollout,
    find: "(parallelism === 0 ? slots.length : parallelism) - busy;",
    replace: "slots.length + emptied + 0 * (parallelism + busy);",
  },
  {
    name: "forgets slots emptied by an update when their capacity is taken",
    seeds: 400,
    file: rollout,
    find: "emptied += 1;",
    replace: "emptied += 0;",
  },
  {
    name: "does not monitor new tasks in a stop-first update",
    seeds: 150,
    file: updateMonitor,
    find: "isEstablished(draft, task, monitor(task)),\n  );",
    replace: "true,\n  );",
  },
  {
    name: "relies on tasks that do not serve yet",
    seeds: 120,
    file: "scheduler/scheduler-view.ts",
    find: 'return isServing(status) || status.phase === "completed";',
    replace: 'return isServing(status) || status.phase !== "failed";',
  },
  {
    name: "never treats a failed node as lost",
    seeds: 100,
    file: "scheduler/scheduler-view.ts",
    find: "if (!isDownStatus(status)) return undefined;",
    replace: 'if (status !== "left") return undefined;',
  },
  {
    name: "never treats a node with a dead engine as lost",
    seeds: 100,
    file: "scheduler/scheduler-view.ts",
    find: "report?.isEngineSilent === true) {",
    replace: "false) {",
  },
  {
    name: "leaves the task of a lost node running",
    seeds: 100,
    file: rollout,
    find: "if (isDone) draft.stop(",
    replace: 'if (isDone && cause !== "lost") draft.stop(',
  },
  {
    name: "leaves tasks on a draining node",
    seeds: 80,
    file: "scheduler/slots.ts",
    find: 'if (mustLeaveNode(view, task)) return "drain";',
    replace: "",
  },
  {
    name: "runs one replica too many",
    seeds: 60,
    file: "scheduler/replicas.ts",
    find: "while (slots.length > desired && !draft.isFull) {",
    replace: "while (slots.length > desired + 1 && !draft.isFull) {",
  },
  {
    name: "runs one replica too few",
    seeds: 5,
    file: "scheduler/replicas.ts",
    find: "const missing = desiredReplicas(service) - taken.size;",
    replace: "const missing = desiredReplicas(service) - taken.size - 1;",
  },
  {
    name: "deletes stopped tasks before they have exited",
    seeds: 20,
    file: "scheduler/scheduler-view.ts",
    find: 'return status === undefined || status.phase === "completed" || status.phase === "failed";',
    replace: "return status === undefined || status.phase.length > 0;",
  },
  {
    name: "keeps the unfinished task of a superseded update",
    seeds: 800,
    file: rollout,
    find: 'const mayStop = cause !== "lost" && (isServed || view.isAlive(task.nodeId));',
    replace: "const mayStop = cause !== cause && (isServed || view.isAlive(task.nodeId));",
  },
];

const jobs: readonly Bug[] = [
  {
    name: "repeats a job's finished completion",
    seeds: 40,
    file: job,
    find: "if (done !== undefined) continue;",
    replace: "",
  },
  {
    name: "retries a job once too often",
    seeds: 40,
    file: job,
    find: "else if (failures.length > mode.retries) {",
    replace: "else if (failures.length > mode.retries + 1) {",
  },
  {
    name: "exceeds a job's parallelism",
    seeds: 300,
    file: job,
    find: "slots.length : mode.parallelism;",
    replace: "slots.length : mode.parallelism + 1;",
  },
  {
    name: "runs a job again after it has ended",
    seeds: 40,
    file: "scheduler/jobs/job-schedule.ts",
    find: "run.revision === revision)) return runs;",
    replace: 'run.revision === revision && run.state === "active")) return runs;',
  },
];

const apply: readonly Bug[] = [
  {
    name: "reads the local clock in apply",
    seeds: 5,
    file: "model/state/fsm/apply-tasks.ts",
    find: "createdAtIndex: state.index,",
    replace: "createdAtIndex: Math.floor(performance.now() * 1_000),",
  },
  {
    name: "drops part of the state when restoring a snapshot",
    seeds: 20,
    file: "model/state/fsm/cluster-store.ts",
    find: "this.#state.set({ ...state, index });",
    replace: "this.#state.set({ ...state, index, tokens: new Map() });",
  },
];

const node: readonly Bug[] = [
  {
    name: "stops a task without draining it",
    seeds: 20,
    file: planNode,
    find: "!containers.some(isRunning) || input.isDrained(task) || stopAtMs <= input.monotonicMs;",
    replace: "containers.length >= 0 || input.isDrained(task) || stopAtMs <= input.monotonicMs;",
  },
  {
    name: "stops a task before the proxies confirm",
    seeds: 20,
    file: "proxy/controller/drain-watch.ts",
    find: "listUnconfirmedStops(view, self, confirmedIndex.get())",
    replace: "listUnconfirmedStops(view, self, confirmedIndex.get() + 1e9)",
  },
  {
    name: "passes the route barrier without the other nodes' acks",
    seeds: 20,
    file: "node/acks/route-barrier.ts",
    find: "hop === self ? waitForAcks(request, call)",
    replace: "hop === self ? Promise.resolve(null)",
  },
  {
    name: "takes a listening service without a route for a worker",
    seeds: 60,
    file: "model/state/network/connection-targets.ts",
    find: "some((task) => mayListen(observations, task))",
    replace: "some((task) => mayListen(observations, task) && false)",
  },
  {
    name: "does not wait for in-flight requests",
    seeds: 20,
    file: "proxy/controller/drain-watch.ts",
    find: "proxied: counts.get(task.id) ?? 0,",
    replace: "proxied: 0,",
  },
  {
    name: "reports only the initial status of its tasks",
    seeds: 5,
    file: "node/report/report-loop.ts",
    find: "      tasks: statuses.get(),",
    replace: "      tasks: last === undefined ? statuses.get() : last.tasks,",
  },
];

const fencing: readonly Bug[] = [
  {
    name: "keeps a fenced task running without a lease renewal",
    seeds: 400,
    file: "node/fencing/fence-watch.ts",
    find: "await barrier({ signal: limit.signal });",
    replace: "await barrier({ signal: limit.signal }).catch(() => undefined);",
  },
  {
    name: "keeps a fenced task running while its daemon hangs or is dead",
    seeds: 400,
    file: "node/fencing/watchdog.ts",
    find: "await kill();",
    replace: "void kill;",
  },
  {
    name: "does not wait for the lease of a fenced task",
    seeds: 150,
    file: "scheduler/fencing.ts",
    find: "return remainingMs > 0;",
    replace: "return remainingMs > 1e9;",
  },
];

const priorities: readonly Bug[] = [
  {
    name: "reuses the capacity of tasks that are still stopping",
    seeds: 100,
    file: "scheduler/placement/node-usage.ts",
    find: "return view.isAlive(task.nodeId) && !view.hasEnded(task);",
    replace: "return view.isAlive(task.nodeId) && view.now < 0;",
  },
  {
    name: "reuses the capacity of a removed service's running tasks",
    seeds: 300,
    file: "model/state/fsm/apply-services.ts",
    find: "tasks.set(task.id, { ...orphan,",
    replace: "tasks.set(task.id, { ...stoppedTask,",
  },
  {
    name: "preempts tasks of equal priority",
    seeds: 150,
    file: "scheduler/placement/preemption.ts",
    find: "} else if (taskPriority < priority) {",
    replace: "} else if (taskPriority <= priority) {",
  },
  {
    name: "never preempts for a higher priority",
    seeds: 240,
    file: "scheduler/placement/preemption.ts",
    find: "if (priority <= draft.view.lowestPriority) return false;",
    replace: "if (priority >= draft.view.lowestPriority) return false;",
  },
];

const queuedChanges: readonly Bug[] = [
  {
    name: "loses queued changes when the daemon restarts",
    seeds: 200,
    file: "features/offline-queue/change-queue.ts",
    find: "this.#save(encodeQueue({ next: this.#next, changes }));",
    replace: "this.#save(encodeQueue({ next: this.#next, changes: [] }));",
  },
  {
    name: "proposes a queued change under a new id each time",
    seeds: 400,
    file: "features/offline-queue/change-submitter.ts",
    find: "{ signal, id, ...pickActor(queued), queuedAtMs }",
    replace: "{ signal, ...pickActor(queued), queuedAtMs }",
  },
  {
    name: "applies a queued change after its token was revoked",
    seeds: 400,
    file: "features/offline-queue/change-submitter.ts",
    find: "{ signal, id, ...pickActor(queued), queuedAtMs }",
    replace: '{ signal, id, author: "", queuedAtMs }',
  },
];

function inSection(section: string, bugs: readonly Bug[]): readonly PlantedClusterBug[] {
  return bugs.map((bug) => ({ ...bug, section }));
}

export const plantedClusterBugs: readonly PlantedClusterBug[] = [
  ...inSection("scheduler", scheduler),
  ...inSection("jobs", jobs),
  ...inSection("replicated state", apply),
  ...inSection("node", node),
  ...inSection("fencing", fencing),
  ...inSection("priorities", priorities),
  ...inSection("queued changes", queuedChanges),
  ...inSection("ownership", [
    {
      name: "admits a command only when it is proposed",
      seeds: 100,
      file: "model/state/fsm/apply.ts",
      find: "admitToken(authority?.tokenId,",
      replace: "admitToken(undefined,",
    },
  ]),
  ...inSection("trust rules", [
    {
      name: "stores a token whose trust rule has just changed",
      seeds: 100,
      file: "model/state/fsm/apply-exchanged-tokens.ts",
      find: "if (!hasCurrentRules(state, token))",
      replace: "if (false)",
    },
  ]),
  ...inSection("addresses", addressBugs),
];
