import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import type { JobRun, Task } from "../../../src/model/state/index.ts";
import { template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { all, FakeCluster, type FakeClusterOptions, web } from "../fake-cluster.ts";

const restart = { condition: "none" as const, delayMs: 0, windowMs: 0 };
const once = template({ restart });

function job(
  completions = 1,
  options: { readonly parallelism?: number; readonly retries?: number } = {},
): ServiceSpec["mode"] {
  const { parallelism = completions, retries = 3 } = options;
  return { kind: "replicated-job", completions, parallelism, retries };
}

const completing: FakeClusterOptions = { behaviourOf: () => "completes" };

function runs(cluster: FakeCluster): readonly JobRun[] {
  return cluster.state.services.get(web)?.runs ?? [];
}

function results(cluster: FakeCluster, outcome: "succeeded" | "failed"): readonly Task[] {
  return cluster.tasks().filter(({ result }) => result?.outcome === outcome);
}

function active(cluster: FakeCluster): readonly Task[] {
  return cluster.running().filter(({ result }) => result === undefined);
}

t.test("a job that exits with 0 has succeeded and is never started again", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], completing);
  cluster.put({ mode: job(), template: once });
  cluster.run(60_000);
  matchWhole(t, runs(cluster), [{ number: 1, trigger: "deploy", state: "succeeded" }]);
  t.equal(cluster.tasks().length, 1, "one task, and it is kept with its output");
  t.match(cluster.tasks()[0]?.result, { outcome: "succeeded", exitCode: 0 });
  const before = cluster.commands.length;
  cluster.put({ mode: job(), template: once });
  cluster.run(60_000);
  t.equal(cluster.commands.length, before, "submitting it again changes nothing");
});

t.test("a finished job runs again when its completion count changes", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], { ...completing, workMs: 10_000 });
  cluster.put({ mode: job(1), template: once });
  cluster.run(5_000);
  cluster.put({ mode: job(2), template: once });
  cluster.run(60_000);
  const first = { number: 1, state: "succeeded", counts: { succeeded: 2 } };
  matchWhole(t, runs(cluster), [first], "an active run adopts the new count");
  t.equal(runs(cluster).length, 1);

  cluster.put({ mode: job(2, { parallelism: 1 }), labels: { team: "a" }, template: once });
  cluster.run(60_000);
  t.equal(runs(cluster).length, 1, "other changes start no run");

  cluster.put({ mode: job(3), template: once });
  cluster.run(60_000);
  matchWhole(t, runs(cluster), [first, { trigger: "deploy", counts: { succeeded: 3 } }]);
});

t.test("a job that exits with 1 is retried with backoff, then fails", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], { behaviourOf: () => "fails" });
  cluster.put({ mode: job(1, { retries: 3 }), template: once });
  cluster.run(120_000);
  matchWhole(t, runs(cluster), [
    { state: "failed", message: "task 1 failed 4 times: exited with code 1" },
  ]);
  const failed = results(cluster, "failed");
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

t.test("a successful retry makes the run succeed", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], {
    behaviourOf: (_, { reason }) => (reason.startsWith("Retry in run") ? "completes" : "fails"),
  });
  cluster.put({ mode: job(2), template: once });
  cluster.run(30_000);
  matchWhole(t, runs(cluster), [{ state: "succeeded" }]);
  matchWhole(t, runs(cluster), [{ counts: { succeeded: 2, failed: 2 } }]);
  t.equal(results(cluster, "succeeded").length, 2);
  t.equal(results(cluster, "failed").length, 2);
});

t.test("without retries, the first failure fails the run", async (t) => {
  const cluster = new FakeCluster(["n1"], { behaviourOf: () => "fails" });
  cluster.put({ mode: job(1, { retries: 0 }), template: once });
  cluster.run(30_000);
  matchWhole(t, runs(cluster), [{ state: "failed", message: /task 1 failed once/ }]);
  t.equal(cluster.tasks().length, 1);
});

t.test("a job reaches its completions within its parallelism", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"], completing);
  cluster.put({ mode: job(7, { parallelism: 2 }), template: once });
  let most = 0;
  cluster.run(60_000, () => {
    most = Math.max(most, active(cluster).length);
  });
  t.equal(most, 2);
  matchWhole(t, runs(cluster), [{ state: "succeeded" }]);
  t.strictSame(
    results(cluster, "succeeded").map(({ slot }) => slot),
    [1, 2, 3, 4, 5, 6, 7],
  );
});

t.test("a job on a node that is lost runs again elsewhere, which costs no retry", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], { ...completing, workMs: 60_000 });
  cluster.put({ mode: job(1, { retries: 0 }), template: once });
  cluster.run(3_000);
  const [first] = active(cluster);
  cluster.setMember(first?.nodeId ?? "", "failed");
  cluster.run(20_000);
  const [, second, ...more] = active(cluster);
  t.not(second?.nodeId, first?.nodeId);
  t.strictSame(more, [], "and once only");
  cluster.run(90_000);
  matchWhole(t, runs(cluster), [{ state: "succeeded" }]);
  t.strictSame(active(cluster), []);
});

for (const [what, awayMs] of [
  ["has completed meanwhile", 30_000],
  ["is still running", 10_000],
] as const) {
  t.test(`a task that ${what} when its lost node returns is not repeated`, async (t) => {
    const cluster = new FakeCluster(["n1", "n2"], { ...completing, workMs: 25_000 });
    cluster.put({ mode: job(1, { retries: 0 }), template: once });
    cluster.run(3_000);
    const [first] = active(cluster);
    cluster.setMember(first?.nodeId ?? "", "failed");
    cluster.run(awayMs);
    t.equal(active(cluster).length, 2, "a replacement has started");
    cluster.setMember(first?.nodeId ?? "", "alive");
    cluster.run(2_000);
    t.strictSame(
      active(cluster).filter(({ id }) => id !== first?.id),
      [],
    );
    cluster.run(30_000);
    matchWhole(t, runs(cluster), [{ state: "succeeded" }]);
    matchWhole(t, results(cluster, "succeeded"), [{ id: first?.id }]);
  });
}

t.test("after an outage of all nodes, a job waits five minutes for its node", async (t) => {
  const afterOutage = () => {
    const cluster = new FakeCluster(["n1", "n2"], { ...completing, workMs: 25_000 });
    cluster.put({ mode: job(1), template: once });
    cluster.run(3_000);
    const node = active(cluster)[0]?.nodeId ?? nodeId("");
    cluster.restartWithout(node);
    cluster.run(290_000);
    return { cluster, node };
  };
  const { cluster, node } = afterOutage();
  t.equal(active(cluster).length, 1, "no second task has started");
  cluster.setMember(node, "alive");
  cluster.run(30_000);
  matchWhole(t, runs(cluster), [{ state: "succeeded" }]);
  t.equal(cluster.tasks().length, 1, "the job has run once");

  const abandoned = afterOutage().cluster;
  abandoned.run(15_000);
  t.equal(active(abandoned).length, 2, "a node that stays away is replaced");
});

t.test("a job on a node that drains is moved", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], { ...completing, workMs: 60_000 });
  cluster.put({ mode: job(1), template: once });
  cluster.run(3_000);
  const [first] = active(cluster);
  cluster.submit({
    kind: "set_eligibility",
    nodeId: first?.nodeId ?? nodeId(""),
    eligibility: "drain",
  });
  cluster.run(5_000);
  t.not(active(cluster)[0]?.nodeId, first?.nodeId);
});

t.test("a job that does not fit anywhere waits and says why", async (t) => {
  const cluster = new FakeCluster(["n1"], completing);
  const large = template({ restart, reservations: { cpuMillis: 9_000 } });
  cluster.put({ mode: job(), template: large });
  cluster.run(3_000);
  const [pending] = cluster.lastPlan.explanations.get(web) ?? [];
  t.match(pending?.message, /9 CPUs needed, 4 of 4 free/);
  cluster.setCapacity("n1", { cpuMillis: 9_000, memoryBytes: 1 });
  cluster.run(10_000);
  matchWhole(t, runs(cluster), [{ state: "succeeded" }]);
});

t.test("a changed job stops the run of the old template and starts a new one", async (t) => {
  const cluster = new FakeCluster(["n1"], { ...completing, workMs: 30_000 });
  cluster.put({ mode: job(), template: once });
  cluster.run(3_000);
  cluster.put({ mode: job(), template: { ...once, image: "web:2" } });
  cluster.run(3_000);
  matchWhole(t, runs(cluster), [{ state: "replaced" }, { state: "active", revision: 2 }]);
  t.strictSame(
    active(cluster).map(({ revision }) => revision),
    [2],
  );
});

t.test("a job can be triggered manually, but not while it runs", async (t) => {
  const cluster = new FakeCluster(["n1"], completing);
  cluster.put({ mode: job(), template: once });
  cluster.run(1_000);
  const trigger = () => cluster.submit({ kind: "trigger_job", service: web, nowMs: cluster.now });
  t.throws(trigger, /Run 1 of shop\/web is still active/);
  cluster.run(5_000);
  trigger();
  cluster.run(6_000);
  matchWhole(t, runs(cluster), [
    { number: 1, state: "succeeded" },
    { number: 2, trigger: "manual", state: "succeeded" },
  ]);
});

t.test("recent runs keep their tasks, and older ones only their counts", async (t) => {
  const cluster = new FakeCluster(["n1"], completing);
  cluster.put({ mode: job(), template: once });
  cluster.run(5_000);
  for (let i = 0; i < 30; i += 1) {
    cluster.submit({ kind: "trigger_job", service: web, nowMs: cluster.now });
    cluster.run(6_000);
  }
  t.equal(cluster.tasks().length, 5);
  t.ok(runs(cluster).length <= 21, `${runs(cluster).length} runs are kept`);
  t.equal(runs(cluster).at(-1)?.number, 31);
  t.ok(runs(cluster).every(({ counts }) => counts?.succeeded === 1 && counts.failed === 0));
});

t.test("switching between service and job leaves no old tasks", async (t) => {
  const cluster = new FakeCluster(["n1"], completing);
  cluster.put({ mode: { kind: "replicated", replicas: 2 }, template: template() });
  cluster.run(500);
  cluster.put({ mode: job(), template: once });
  cluster.run(10_000);
  matchWhole(t, runs(cluster), [{ state: "succeeded" }]);
  t.equal(cluster.tasks().length, 1);
  cluster.put({ mode: { kind: "replicated", replicas: 2 }, template: template() });
  cluster.run(10_000);
  t.ok(all(cluster.running(), ({ run }) => run === undefined));
});

t.test("a service's terminally failed task is removed when it becomes a job", async (t) => {
  const behaviourOf = ({ run }: Task) => (run === undefined ? "serves" : "completes");
  const cluster = new FakeCluster(["n1"], { behaviourOf: (_id, task) => behaviourOf(task) });
  cluster.put({ mode: { kind: "replicated", replicas: 1 }, template: once });
  cluster.run(3_000);
  for (const { id } of cluster.running()) cluster.fail(id);
  cluster.run(3_000);
  t.equal(results(cluster, "failed").length, 1);
  cluster.put({ mode: job(), template: once });
  cluster.run(10_000);
  matchWhole(t, cluster.tasks(), [{ run: 1, result: { outcome: "succeeded" } }]);
  t.equal(cluster.tasks().length, 1);
});

t.test("a global job", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"], completing);
  cluster.drain("n3");
  cluster.put({ mode: { kind: "global-job", retries: 1 }, template: once });

  t.test("runs once on each eligible node", async (t) => {
    cluster.run(10_000);
    matchWhole(t, runs(cluster), [{ state: "succeeded" }]);
    t.strictSame(
      cluster
        .tasks()
        .map((task) => task.nodeId)
        .sort(),
      ["n1", "n2"],
    );
  });

  t.test("is not repeated on a node that joins after it finished", async (t) => {
    cluster.join("n4");
    cluster.run(10_000);
    t.equal(cluster.tasks().length, 2);
  });

  t.test("fails when one node runs out of retries", async (t) => {
    const other = new FakeCluster(["n1", "n2"], {
      behaviourOf: (_, task) => (task.nodeId === "n2" ? "fails" : "completes"),
    });
    other.put({ mode: { kind: "global-job", retries: 1 }, template: once });
    other.run(30_000);
    matchWhole(t, runs(other), [{ state: "failed" }]);
    t.equal(results(other, "failed").length, 2);
    t.ok(results(other, "failed").every((task) => task.nodeId === "n2"));
  });
});

t.test("a job that was removed and is submitted again runs again", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], completing);
  cluster.put({ mode: job(), template: once });
  cluster.run(10_000);
  const [first] = results(cluster, "succeeded");
  cluster.submit({ kind: "remove_services", services: [web] });
  // The first job's task is still in the state.
  cluster.put({ mode: job(), template: once });
  cluster.run(10_000);
  matchWhole(t, runs(cluster), [{ number: 1, state: "succeeded" }]);
  const [second] = results(cluster, "succeeded").filter(({ desired }) => desired === "running");
  t.not(second?.id, undefined, "a task succeeded");
  t.not(second?.id, first?.id);
});

t.test("the leader removes a removedAtEnd job shortly after it finishes", async (t) => {
  for (const behaviour of ["completes", "fails"] as const) {
    const cluster = new FakeCluster(["n1"], { behaviourOf: () => behaviour });
    cluster.put({ mode: job(1, { retries: 0 }), template: once, removedAtEnd: true });
    cluster.run(6_000);
    matchWhole(t, runs(cluster), [{ state: behaviour === "fails" ? "failed" : "succeeded" }]);
    cluster.run(30_000);
    t.equal(cluster.state.services.size, 0, "no client is needed for it");
    t.strictSame(cluster.tasks(), []);
  }
});

t.test("a removedAtEnd job is not removed while it runs", async (t) => {
  const cluster = new FakeCluster(["n1"]);
  cluster.put({ mode: job(1, { retries: 0 }), template: once, removedAtEnd: true });
  cluster.run(120_000);
  matchWhole(t, runs(cluster), [{ state: "active" }]);
  t.equal(active(cluster).length, 1);
});

t.test(
  "a job is retried only after all containers of the previous attempt have exited",
  async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.put({ mode: job(), template: once });
    cluster.run(5_000);
    const [first] = cluster.running();
    if (first === undefined) throw new Error("Nothing was started.");
    // The task failed as unhealthy, and its container is slow to exit.
    cluster.setStatus(first.id, { phase: "failed", containerId: "c1", message: "unhealthy" });
    cluster.run(10_000);
    t.strictSame(
      cluster.tasks().map(({ id }) => id),
      [first.id],
    );
    cluster.fail(first.id);
    cluster.run(5_000);
    t.equal(cluster.tasks().length, 2, "the next attempt");
  },
);

t.test(
  "a job task restarted after an engine outage does not displace its replacement",
  async (t) => {
    const cluster = new FakeCluster(["n1", "n2"], { workMs: 600_000 });
    cluster.put({ mode: job(), template: once });
    cluster.run(5_000);
    const [first] = cluster.running();
    if (first === undefined) throw new Error("Nothing was started.");
    cluster.silenceEngine(first.nodeId);
    cluster.run(30_000);
    const second = cluster.running().find(({ id }) => id !== first.id);
    t.ok(second, "a replacement is running");
    cluster.setStatus(first.id, { phase: "running", restarts: 1, sinceMs: cluster.now });
    cluster.silenceEngine(first.nodeId, false);
    cluster.run(5_000);
    t.strictSame(
      cluster.running().map(({ id }) => id),
      [second?.id],
    );
  },
);
