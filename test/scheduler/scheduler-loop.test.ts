import t from "tap";
import { Cell, type NodeId, nodeId, seededRandom, silentLogger } from "../../src/lib/index.ts";
import { apply } from "../../src/model/state/fsm/apply.ts";
import type {
  ClusterState,
  Command,
  NodeReport,
  Observations,
  Outcome,
} from "../../src/model/state/index.ts";
import { startSchedulerLoop } from "../../src/scheduler/scheduler-loop.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { applyAll, clusterOf, serviceSpec } from "../builders.ts";
import { web } from "./fake-cluster.ts";

class Harness implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly isLeader = new Cell(true);
  readonly state: Cell<ClusterState>;
  readonly observations = new Cell<Observations>(observe(["n1", "n2"], ["n1", "n2"]));
  readonly submitted: Command[] = [];
  /** Overrides the outcome of submissions. */
  respond: (() => Promise<Outcome>) | undefined;
  readonly #open: AsyncDisposable[] = [];

  constructor() {
    const put: Command = { kind: "put_services", specs: [serviceSpec()], nowMs: 0 };
    this.state = new Cell(applyAll([put], clusterOf("n1", "n2")));
  }

  async start() {
    const loop = await startSchedulerLoop({
      isLeader: this.isLeader,
      state: this.state,
      observations: this.observations,
      submit: (command) => this.submit(command),
      clock: this.clock,
      random: seededRandom(1),
      logger: silentLogger,
    });
    this.#open.push(loop);
    await this.clock.advance(0);
    return loop;
  }

  async submit(command: Command): Promise<Outcome> {
    this.submitted.push(command);
    if (this.respond !== undefined) return await this.respond();
    const { state, outcome } = apply(this.state.get(), this.state.get().index + 1, command);
    this.state.set(state);
    return outcome;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const each of this.#open) await each[Symbol.asyncDispose]();
  }
}

function observe(alive: readonly string[], reporting: readonly string[]): Observations {
  return {
    members: new Map(alive.map((name) => [nodeId(name), { status: "alive", sinceMs: 0 }])),
    reports: new Map(
      reporting.map((name): [NodeId, NodeReport] => [
        nodeId(name),
        {
          nodeId: nodeId(name),
          skeinVersion: "0.1.0",
          runtime: "memory",
          runtimeVersion: "1",
          platform: { os: "linux", arch: "amd64" },
          capacity: { cpuMillis: 4_000, memoryBytes: 2 ** 33 },
          httpPort: 80,
          routesIndex: 0,
          appliedIndex: 0,
          tasks: [],
        },
      ]),
    ),
  };
}

t.test("the scheduler loop", async (t) => {
  t.test("plans as leader, and converges", async (t) => {
    await using harness = new Harness();
    await harness.start();
    await harness.clock.advance(10_000);
    t.equal(harness.state.get().tasks.size, 3);
    t.equal(harness.submitted.length, 1);
  });

  t.test("is idle on a follower, and starts when the node becomes leader", async (t) => {
    await using harness = new Harness();
    harness.isLeader.set(false);
    await harness.start();
    await harness.clock.advance(10_000);
    t.equal(harness.submitted.length, 0);
    harness.isLeader.set(true);
    await harness.clock.advance(30);
    t.equal(harness.state.get().tasks.size, 3);
  });

  t.test("waits a bounded time for its members' reports", async (t) => {
    await using harness = new Harness();
    harness.observations.set(observe(["n1", "n2"], ["n1"]));
    await harness.start();
    await harness.clock.advance(1_900);
    t.equal(harness.submitted.length, 0);
    await harness.clock.advance(200);
    t.equal(harness.submitted.length, 1);

    await using other = new Harness();
    other.observations.set(observe(["n1", "n2"], ["n1"]));
    await other.start();
    other.observations.set(observe(["n1", "n2"], ["n1", "n2"]));
    await other.clock.advance(30);
    t.equal(other.submitted.length, 1, "plans as soon as they arrive");
  });

  t.test("reacts to a change at once, and to a burst of changes once", async (t) => {
    await using harness = new Harness();
    await harness.start();
    const before = harness.submitted.length;
    for (const replicas of [4, 5, 6]) {
      const scale: Command = { kind: "scale_service", service: web, replicas, nowMs: 1 };
      harness.state.set(applyAll([scale], harness.state.get()));
    }
    await harness.clock.advance(30);
    t.equal(harness.submitted.length, before + 1);
    t.equal(harness.state.get().tasks.size, 6);
  });

  t.test("publishes pending reasons only while it leads", async (t) => {
    await using harness = new Harness();
    harness.observations.set({ ...observe([], []) });
    const loop = await harness.start();
    await harness.clock.advance(3_000);
    t.match(loop.explanations.get().get(web)?.[0], { cause: "unplaceable", slot: 1 });
    harness.isLeader.set(false);
    await harness.clock.advance(30);
    t.equal(loop.explanations.get().size, 0);
  });

  t.test("retries with backoff after a rejection or a lost quorum", async (t) => {
    await using harness = new Harness();
    harness.respond = async () => ({ kind: "rejected", code: "stale", message: "Changed." });
    await harness.start();
    t.equal(harness.submitted.length, 1);
    harness.respond = () => Promise.reject(new Error("no quorum"));
    await harness.clock.advance(5_000);
    const tries = harness.submitted.length;
    t.ok(tries > 3 && tries < 10, `${tries} tries in five seconds`);
    harness.respond = undefined;
    await harness.clock.advance(6_000);
    t.equal(harness.state.get().tasks.size, 3);
  });

  t.test("replaces the tasks of a node five seconds after it failed", async (t) => {
    await using harness = new Harness();
    await harness.start();
    const failed = { status: "failed", sinceMs: harness.clock.now() } as const;
    const { members, reports } = harness.observations.get();
    harness.observations.set({ members: new Map(members).set(nodeId("n2"), failed), reports });
    const here = () =>
      [...harness.state.get().tasks.values()].filter(
        (task) => task.desired === "running" && task.nodeId === "n1",
      ).length;
    await harness.clock.advance(4_900);
    t.ok(here() < 3);
    await harness.clock.advance(200);
    t.equal(here(), 3);
  });
});
