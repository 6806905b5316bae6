import t from "tap";
import { createShutdownSteps } from "../../../src/features/replication/shutdown-steps.ts";
import { assert, silentLogger, taskId } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command, TaskStatus } from "../../../src/model/state/index.ts";
import { listStrandedGroups } from "../../../src/model/state/replication/daemon-stop.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { task, updateTasks } from "../../builders.ts";
import { taskStatus } from "../../model/state/reports.ts";
import { OperatedCluster } from "./operator.ts";
import { database, n1, n2, writer } from "./planner/planned-cluster.ts";

function viewOf<T>(get: () => T) {
  return { get, subscribe: () => () => undefined };
}

/** Stops the daemon of the primary n1, until its database has started on n2 but is not ready. */
async function stopPrimaryDaemon() {
  const cluster = new OperatedCluster(database({ count: 2, failover: "auto" })).protect();
  const clock = new VirtualClock();
  const context = {
    self: n1,
    state: viewOf(() => cluster.state),
    observations: viewOf(() => cluster.observations),
    submit: async (command: Command) => {
      const { state, outcome } = apply(cluster.state, cluster.state.index + 1, command);
      cluster.state = state;
      return outcome;
    },
    clock,
    logger: silentLogger,
  };
  const steps = createShutdownSteps(context, { flush: () => Promise.reject(new Error("unused")) });
  const release = steps.find(({ stage }) => stage === "release");
  assert(release !== undefined, "there is a step for a daemon that stops");
  let hasEnded = false;
  void release.run(new AbortController()).then(() => {
    hasEnded = true;
  });

  await clock.advance(1_000);
  assert(cluster.group.operation !== undefined, "the step has begun a move");
  cluster.complete(n2);
  const moved = task({ id: taskId("moved"), service: writer.service, nodeId: n2 });
  const isReplaced = cluster.commit(updateTasks({ forget: [writer.id], create: [moved] }));
  assert(isReplaced && cluster.group.primary === n2, "the database has moved");
  const reportHealth = (health: TaskStatus["health"]) =>
    cluster.report(n2, { tasks: [taskStatus({ taskId: moved.id, health })] });
  reportHealth("starting");
  return { clock, reportHealth, hasEnded: () => hasEnded };
}

t.test("a daemon that stops waits until its proxy can route to the moved database", async (t) => {
  const { clock, reportHealth, hasEnded } = await stopPrimaryDaemon();
  await clock.advance(40_000);
  t.notOk(hasEnded(), "a database that runs but is not ready has no route");
  reportHealth("healthy");
  await clock.advance(500);
  t.notOk(hasEnded(), "the route needs a moment to reach the proxy");
  await clock.advance(1_000);
  t.ok(hasEnded());
});

t.test("it waits a minute for a database that never becomes ready", async (t) => {
  const { clock, hasEnded } = await stopPrimaryDaemon();
  await clock.advance(59_000);
  t.notOk(hasEnded());
  await clock.advance(4_000);
  t.ok(hasEnded());
});

const stops = ["restart", "absence", "interrupt"] as const;
const cases = {
  "a fenced volume stays only for a restart": {
    spec: database({ count: 2, failover: "auto" }),
    moves: ["absence", "interrupt"],
  },
  "a volume without a lease moves only when the proxy stops": {
    spec: database({ count: 2, failover: "manual" }),
    moves: ["interrupt"],
  },
  "a service with a lease of its own always moves": {
    spec: {
      ...database({ count: 2, failover: "auto" }),
      failover: { isFenced: true as const, afterMs: 60_000 },
    },
    moves: stops,
  },
};

for (const [name, { spec, moves }] of Object.entries(cases)) {
  t.test(name, async (t) => {
    const { state } = new OperatedCluster(spec).protect();
    t.strictSame(
      stops.filter((stop) => listStrandedGroups(state, n1, stop).length > 0),
      moves,
    );
    t.strictSame(listStrandedGroups(state, n2, "interrupt"), [], "a standby hands nothing over");
  });
}
