import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import type { JobRun, Task } from "../../../src/model/state/index.ts";
import { template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { all, World, type WorldOptions, web } from "../world.ts";

const restart = { condition: "none" as const, delayMs: 0, windowMs: 0 };
const once = template({ restart });

function job(
  completions = 1,
  options: { readonly parallelism?: number; readonly retries?: number } = {},
): ServiceSpec["mode"] {
  const { parallelism = completions, retries = 3 } = options;
  return { kind: "replicated-job", completions, parallelism, retries };
}

const completing: WorldOptions = { behaviourOf: () => "completes" };

function runs(world: World): readonly JobRun[] {
  return world.state.services.get(web)?.runs ?? [];
}

function results(world: World, outcome: "succeeded" | "failed"): readonly Task[] {
  return world.tasks().filter(({ result }) => result?.outcome === outcome);
}

function active(world: World): readonly Task[] {
  return world.running().filter(({ result }) => result === undefined);
}

t.test("[D6] a job that exits with 0 has succeeded and is never started again", async (t) => {
  const world = new World(["n1", "n2"], completing);
  world.put({ mode: job(), template: once });
  world.run(60_000);
  matchWhole(t, runs(world), [{ number: 1, trigger: "deploy", state: "succeeded" }]);
  t.equal(world.tasks().length, 1, "one task, and it is kept with its output");
  t.match(world.tasks()[0]?.result, { outcome: "succeeded", exitCode: 0 });
  const before = world.commands.length;
  world.put({ mode: job(), template: once });
  world.run(60_000);
  t.equal(world.commands.length, before, "submitting it again changes nothing");
});

t.test("a finished job runs again when its completion count changes", async (t) => {
  const world = new World(["n1", "n2"], { ...completing, workMs: 10_000 });
  world.put({ mode: job(1), template: once });
  world.run(5_000);
  world.put({ mode: job(2), template: once });
  world.run(60_000);
  const first = { number: 1, state: "succeeded", counts: { succeeded: 2 } };
  matchWhole(t, runs(world), [first], "an active run adopts the new count");
  t.equal(runs(world).length, 1);

  world.put({ mode: job(2, { parallelism: 1 }), labels: { team: "a" }, template: once });
  world.run(60_000);
  t.equal(runs(world).length, 1, "other changes start no run");

  world.put({ mode: job(3), template: once });
  world.run(60_000);
  matchWhole(t, runs(world), [first, { trigger: "deploy", counts: { succeeded: 3 } }]);
});

t.test("[D6] a job that exits with 1 is retried with backoff, then fails", async (t) => {
  const world = new World(["n1", "n2"], { behaviourOf: () => "fails" });
  world.put({ mode: job(1, { retries: 3 }), template: once });
  world.run(120_000);
  matchWhole(t, runs(world), [
    { state: "failed", message: "task 1 failed 4 times: exited with code 1" },
  ]);
  const failed = results(world, "failed");
  t.equal(failed.length, 4, "the first attempt and three retries");
  t.match(failed[0]?.result, { exitCode: 1, message: "exited with code 1" });
  const starts = failed.map(({ createdAtMs }) => createdAtMs).sort((a, b) => a - b);
  const pauses = starts.slice(1).map((at, i) => at - (starts[i] ?? at));
  t.ok(
    pauses.every((pause, i) => pause >= 1_000 * 2 ** i),
    `pauses grow: ${pauses}`,
  );
  t.strictSame(new Set(failed.map((task) => task.nodeId)).size, 2, "a retry runs elsewhere");
});

t.test("[D6] a successful retry makes the run succeed", async (t) => {
  const world = new World(["n1", "n2"], {
    behaviourOf: (_, { reason }) => (reason.startsWith("Retry in run") ? "completes" : "fails"),
  });
  world.put({ mode: job(2), template: once });
  world.run(30_000);
  matchWhole(t, runs(world), [{ state: "succeeded" }]);
  matchWhole(t, runs(world), [{ counts: { succeeded: 2, failed: 2 } }]);
  t.equal(results(world, "succeeded").length, 2);
  t.equal(results(world, "failed").length, 2);
});

t.test("[D6] without retries, the first failure fails the run", async (t) => {
  const world = new World(["n1"], { behaviourOf: () => "fails" });
  world.put({ mode: job(1, { retries: 0 }), template: once });
  world.run(30_000);
  matchWhole(t, runs(world), [{ state: "failed", message: /task 1 failed once/ }]);
  t.equal(world.tasks().length, 1);
});

t.test("[D6] a job reaches its completions within its parallelism", async (t) => {
  const world = new World(["n1", "n2", "n3"], completing);
  world.put({ mode: job(7, { parallelism: 2 }), template: once });
  let most = 0;
  world.run(60_000, () => {
    most = Math.max(most, active(world).length);
  });
  t.equal(most, 2);
  matchWhole(t, runs(world), [{ state: "succeeded" }]);
  t.strictSame(
    results(world, "succeeded").map(({ slot }) => slot),
    [1, 2, 3, 4, 5, 6, 7],
  );
});

t.test(
  "[D6] a job on a node that is lost runs again elsewhere, which costs no retry",
  async (t) => {
    const world = new World(["n1", "n2"], { ...completing, workMs: 60_000 });
    world.put({ mode: job(1, { retries: 0 }), template: once });
    world.run(3_000);
    const [first] = active(world);
    world.setMember(first?.nodeId ?? "", "failed");
    world.run(20_000);
    const [, second, ...more] = active(world);
    t.not(second?.nodeId, first?.nodeId);
    t.strictSame(more, [], "and once only");
    world.run(90_000);
    matchWhole(t, runs(world), [{ state: "succeeded" }]);
    t.strictSame(active(world), []);
  },
);

for (const [what, awayMs] of [
  ["has completed meanwhile", 30_000],
  ["is still running", 10_000],
] as const) {
  t.test(`[D6] a task that ${what} when its lost node returns is not repeated`, async (t) => {
    const world = new World(["n1", "n2"], { ...completing, workMs: 25_000 });
    world.put({ mode: job(1, { retries: 0 }), template: once });
    world.run(3_000);
    const [first] = active(world);
    world.setMember(first?.nodeId ?? "", "failed");
    world.run(awayMs);
    t.equal(active(world).length, 2, "a replacement has started");
    world.setMember(first?.nodeId ?? "", "alive");
    world.run(2_000);
    t.strictSame(
      active(world).filter(({ id }) => id !== first?.id),
      [],
    );
    world.run(30_000);
    matchWhole(t, runs(world), [{ state: "succeeded" }]);
    matchWhole(t, results(world, "succeeded"), [{ id: first?.id }]);
  });
}

t.test("[D6] a job on a node that drains is moved", async (t) => {
  const world = new World(["n1", "n2"], { ...completing, workMs: 60_000 });
  world.put({ mode: job(1), template: once });
  world.run(3_000);
  const [first] = active(world);
  world.submit({
    kind: "set_eligibility",
    nodeId: first?.nodeId ?? nodeId(""),
    eligibility: "drain",
  });
  world.run(5_000);
  t.not(active(world)[0]?.nodeId, first?.nodeId);
});

t.test("[D6] a job that does not fit anywhere waits and says why", async (t) => {
  const world = new World(["n1"], completing);
  const large = template({ restart, reservations: { cpuMillis: 9_000 } });
  world.put({ mode: job(), template: large });
  world.run(3_000);
  const [pending] = world.lastPlan.explanations.get(web) ?? [];
  t.match(pending?.message, /9 CPUs needed, 4 of 4 free/);
  world.setCapacity("n1", { cpuMillis: 9_000, memoryBytes: 1 });
  world.run(10_000);
  matchWhole(t, runs(world), [{ state: "succeeded" }]);
});

t.test("a changed job stops the run of the old template and starts a new one", async (t) => {
  const world = new World(["n1"], { ...completing, workMs: 30_000 });
  world.put({ mode: job(), template: once });
  world.run(3_000);
  world.put({ mode: job(), template: { ...once, image: "web:2" } });
  world.run(3_000);
  matchWhole(t, runs(world), [{ state: "replaced" }, { state: "active", revision: 2 }]);
  t.strictSame(
    active(world).map(({ revision }) => revision),
    [2],
  );
});

t.test("a job can be triggered manually, but not while it runs", async (t) => {
  const world = new World(["n1"], completing);
  world.put({ mode: job(), template: once });
  world.run(1_000);
  const trigger = () => world.submit({ kind: "trigger_job", service: web, nowMs: world.now });
  t.throws(trigger, /Run 1 of shop\/web is still active/);
  world.run(5_000);
  trigger();
  world.run(6_000);
  matchWhole(t, runs(world), [
    { number: 1, state: "succeeded" },
    { number: 2, trigger: "manual", state: "succeeded" },
  ]);
});

t.test("recent runs keep their tasks, and older ones only their counts", async (t) => {
  const world = new World(["n1"], completing);
  world.put({ mode: job(), template: once });
  world.run(5_000);
  for (let i = 0; i < 30; i += 1) {
    world.submit({ kind: "trigger_job", service: web, nowMs: world.now });
    world.run(6_000);
  }
  t.equal(world.tasks().length, 5);
  t.ok(runs(world).length <= 21, `${runs(world).length} runs are kept`);
  t.equal(runs(world).at(-1)?.number, 31);
  t.ok(runs(world).every(({ counts }) => counts?.succeeded === 1 && counts.failed === 0));
});

t.test("switching between service and job leaves no old tasks", async (t) => {
  const world = new World(["n1"], completing);
  world.put({ mode: { kind: "replicated", replicas: 2 }, template: template() });
  world.run(500);
  world.put({ mode: job(), template: once });
  world.run(10_000);
  matchWhole(t, runs(world), [{ state: "succeeded" }]);
  t.equal(world.tasks().length, 1);
  world.put({ mode: { kind: "replicated", replicas: 2 }, template: template() });
  world.run(10_000);
  t.ok(all(world.running(), ({ run }) => run === undefined));
});

t.test("a service's terminally failed task is removed when it becomes a job", async (t) => {
  const behaviourOf = ({ run }: Task) => (run === undefined ? "serves" : "completes");
  const world = new World(["n1"], { behaviourOf: (_id, task) => behaviourOf(task) });
  world.put({ mode: { kind: "replicated", replicas: 1 }, template: once });
  world.run(3_000);
  for (const { id } of world.running()) world.fail(id);
  world.run(3_000);
  t.equal(results(world, "failed").length, 1);
  world.put({ mode: job(), template: once });
  world.run(10_000);
  matchWhole(t, world.tasks(), [{ run: 1, result: { outcome: "succeeded" } }]);
  t.equal(world.tasks().length, 1);
});

t.test("[D6] a global job", async (t) => {
  const world = new World(["n1", "n2", "n3"], completing);
  world.drain("n3");
  world.put({ mode: { kind: "global-job", retries: 1 }, template: once });

  t.test("runs once on each eligible node", async (t) => {
    world.run(10_000);
    matchWhole(t, runs(world), [{ state: "succeeded" }]);
    t.strictSame(
      world
        .tasks()
        .map((task) => task.nodeId)
        .sort(),
      ["n1", "n2"],
    );
  });

  t.test("is not repeated on a node that joins after it finished", async (t) => {
    world.join("n4");
    world.run(10_000);
    t.equal(world.tasks().length, 2);
  });

  t.test("fails when one node runs out of retries", async (t) => {
    const other = new World(["n1", "n2"], {
      behaviourOf: (_, task) => (task.nodeId === "n2" ? "fails" : "completes"),
    });
    other.put({ mode: { kind: "global-job", retries: 1 }, template: once });
    other.run(30_000);
    matchWhole(t, runs(other), [{ state: "failed" }]);
    t.equal(results(other, "failed").length, 2);
    t.ok(results(other, "failed").every((task) => task.nodeId === "n2"));
  });
});

t.test("[D6] a job that was removed and is submitted again runs again", async (t) => {
  const world = new World(["n1", "n2"], completing);
  world.put({ mode: job(), template: once });
  world.run(10_000);
  const [first] = results(world, "succeeded");
  world.submit({ kind: "remove_services", services: [web] });
  // The first job's task is still in the state.
  world.put({ mode: job(), template: once });
  world.run(10_000);
  matchWhole(t, runs(world), [{ number: 1, state: "succeeded" }]);
  const [second] = results(world, "succeeded").filter(({ desired }) => desired === "running");
  t.not(second?.id, undefined, "a task succeeded");
  t.not(second?.id, first?.id);
});

t.test("[D8] the leader removes a removedAtEnd job shortly after it finishes", async (t) => {
  for (const behaviour of ["completes", "fails"] as const) {
    const world = new World(["n1"], { behaviourOf: () => behaviour });
    world.put({ mode: job(1, { retries: 0 }), template: once, removedAtEnd: true });
    world.run(6_000);
    matchWhole(t, runs(world), [{ state: behaviour === "fails" ? "failed" : "succeeded" }]);
    world.run(30_000);
    t.equal(world.state.services.size, 0, "no client is needed for it");
    t.strictSame(world.tasks(), []);
  }
});

t.test("[D8] a removedAtEnd job is not removed while it runs", async (t) => {
  const world = new World(["n1"]);
  world.put({ mode: job(1, { retries: 0 }), template: once, removedAtEnd: true });
  world.run(120_000);
  matchWhole(t, runs(world), [{ state: "active" }]);
  t.equal(active(world).length, 1);
});

t.test(
  "a job is retried only after all containers of the previous attempt have exited",
  async (t) => {
    const world = new World(["n1", "n2"]);
    world.put({ mode: job(), template: once });
    world.run(5_000);
    const [first] = world.running();
    if (first === undefined) throw new Error("Nothing was started.");
    // The task failed as unhealthy, and its container is slow to exit.
    world.setStatus(first.id, { phase: "failed", containerId: "c1", message: "unhealthy" });
    world.run(10_000);
    t.strictSame(
      world.tasks().map(({ id }) => id),
      [first.id],
    );
    world.fail(first.id);
    world.run(5_000);
    t.equal(world.tasks().length, 2, "the next attempt");
  },
);

t.test(
  "a job task restarted after an engine outage does not displace its replacement",
  async (t) => {
    const world = new World(["n1", "n2"], { workMs: 600_000 });
    world.put({ mode: job(), template: once });
    world.run(5_000);
    const [first] = world.running();
    if (first === undefined) throw new Error("Nothing was started.");
    world.silenceEngine(first.nodeId);
    world.run(30_000);
    const second = world.running().find(({ id }) => id !== first.id);
    t.ok(second, "a replacement is running");
    world.setStatus(first.id, { phase: "running", restarts: 1, sinceMs: world.now });
    world.silenceEngine(first.nodeId, false);
    world.run(5_000);
    t.strictSame(
      world.running().map(({ id }) => id),
      [second?.id],
    );
  },
);
