import t from "tap";
import { Cell, type NodeId, nodeId, seededRandom, silentLogger } from "../../src/lib/index.ts";
import { apply } from "../../src/model/state/fsm/apply.ts";
import type {
  ClusterState,
  Command,
  NodeReport,
  Observations,
} from "../../src/model/state/index.ts";
import { startSchedulerLoop } from "../../src/scheduler/scheduler-loop.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { applyAll, clusterOf, serviceSpec } from "../builders.ts";

/** A clock whose wall time can be stepped independently of its monotonic time. */
class Clock extends VirtualClock {
  aheadMs = 0;
  override now(): number {
    return super.now() + this.aheadMs;
  }
}

const report = (id: NodeId): NodeReport => ({
  nodeId: id,
  skeinVersion: "0.1.0",
  runtime: "memory",
  runtimeVersion: "1",
  platform: { os: "linux", arch: "amd64" },
  capacity: { cpuMillis: 4_000, memoryBytes: 2 ** 33 },
  httpPort: 80,
  routesIndex: 0,
  appliedIndex: 0,
  tasks: [],
});

t.test("a wall clock step does not shorten a fenced task's lease", async (t) => {
  const clock = new Clock();
  const nodes = ["n1", "n2"].map(nodeId);
  const spec = serviceSpec({
    mode: { kind: "replicated", replicas: 1 },
    failover: { isFenced: true, afterMs: 30_000 },
    update: { ...serviceSpec().update, order: "stop-first" },
  });
  const put: Command = { kind: "put_services", specs: [spec], nowMs: clock.now() };
  const state = new Cell<ClusterState>(applyAll([put], clusterOf("n1", "n2")));
  const observe = (gone?: NodeId): Observations => ({
    members: new Map(
      nodes.map((id) => [
        id,
        { status: id === gone ? "failed" : "alive", sinceMs: id === gone ? clock.now() : 0 },
      ]),
    ),
    reports: new Map(nodes.map((id) => [id, report(id)])),
  });
  const observations = new Cell(observe());
  const loop = await startSchedulerLoop({
    isLeader: new Cell(true),
    state,
    observations,
    clock,
    random: seededRandom(1),
    logger: silentLogger,
    submit: async (command) => {
      const applied = apply(state.get(), state.get().index + 1, command);
      state.set(applied.state);
      return applied.outcome;
    },
  });
  t.teardown(() => loop[Symbol.asyncDispose]());
  await clock.advance(1_000);
  const [first] = [...state.get().tasks.values()];
  observations.set(observe(first?.nodeId));
  const isStopped = () => state.get().tasks.get(first?.id ?? ("" as never))?.desired === "stopped";
  for (let i = 0; i < 60 && !isStopped(); i += 1) await clock.advance(500);
  t.ok(isStopped(), "the task is stopped");
  clock.aheadMs = 60_000;
  await clock.advance(6_000);
  t.equal(state.get().tasks.size, 1, "no replacement starts during the lease");
  await clock.advance(40_000);
  t.equal(state.get().tasks.size, 2, "the replacement starts after the lease");
});
