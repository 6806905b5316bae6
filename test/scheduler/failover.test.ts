import t from "tap";
import { nodeId, randomBelow, seededRandom, taskId } from "../../src/lib/index.ts";
import type { FailoverSpec, HealthCheckSpec } from "../../src/model/spec/index.ts";
import { fenceMarginMs, leaseMs } from "../../src/model/spec/index.ts";
import { serviceSpec, template } from "../builders.ts";
import { matchWhole } from "../match-whole.ts";
import { perTier } from "../tier.ts";
import { FakeCluster, web } from "./fake-cluster.ts";

/** Tests failover: what happens to a node's tasks when it fails and when it returns. */

const names = ["n1", "n2", "n3"];

function singleReplica(failover: FailoverSpec, seed = 1): FakeCluster {
  const cluster = new FakeCluster(names, { seed });
  const order = failover.isFenced === true ? "stop-first" : "start-first";
  cluster.put({
    mode: { kind: "replicated", replicas: 1 },
    update: { ...serviceSpec().update, order },
    failover,
  });
  cluster.run(8_000);
  return cluster;
}

function currentNode(cluster: FakeCluster): string {
  return cluster.running()[0]?.nodeId ?? "";
}

t.test("x-failover.after is the time after which a task is replaced", async (t) => {
  for (const [afterMs, failover] of [
    [5_000, {}],
    [0, { afterMs: 0 }],
    [30_000, { afterMs: 30_000 }],
    [120_000, { afterMs: 120_000 }],
  ] as const) {
    const cluster = singleReplica(failover);
    cluster.setMember(currentNode(cluster), "failed");
    const from = cluster.now;
    const before = cluster.commands.length;
    let replacedAt = 0;
    cluster.run(150_000, () => {
      if (replacedAt === 0 && cluster.commands.length > before) replacedAt = cluster.now;
    });
    const tookMs = replacedAt - from;
    t.ok(tookMs >= afterMs && tookMs < afterMs + 1_000, `${tookMs} for ${afterMs}`);
  }
});

t.test("the time that a node was suspect counts toward the replacement delay", async (t) => {
  const cases = [
    { suspectMs: 3_000, status: "failed", afterMs: 5_000 },
    { suspectMs: 500, status: "failed", afterMs: 5_000 },
    { suspectMs: 8_000, status: "failed", afterMs: 8_000 },
    { suspectMs: 3_000, status: "left", afterMs: 13_000 },
    { suspectMs: 1_500, status: "failed", isGone: true, afterMs: 11_500 },
    { suspectMs: 3_000, status: "failed", afterMs: 8_000, hasNewLeader: true },
    { suspectMs: 3_000, status: "failed", afterMs: 13_000, failover: { afterMs: 10_000 } },
  ] as const;
  for (const { suspectMs, status, afterMs, ...rest } of cases) {
    const cluster = singleReplica("failover" in rest ? rest.failover : {});
    const lost = currentNode(cluster);
    const commands = cluster.commands.length;
    const from = cluster.now;
    let replacedAt = 0;
    const check = () => {
      if (replacedAt === 0 && cluster.commands.length > commands) replacedAt = cluster.now;
    };
    cluster.setMember(lost, "suspect");
    cluster.run(suspectMs, check);
    cluster.setMember(lost, status, { isGone: "isGone" in rest });
    if ("hasNewLeader" in rest) cluster.changeLeader();
    cluster.run(20_000, check);
    const tookMs = replacedAt - from;
    const name = `suspect for ${suspectMs} ms, then ${status}: ${tookMs} for ${afterMs}`;
    t.ok(tookMs >= afterMs && tookMs < afterMs + 1_000, name);
  }
});

t.test("refuting a suspicion resets the replacement delay", async (t) => {
  const cluster = singleReplica({});
  const lost = currentNode(cluster);
  cluster.setMember(lost, "suspect");
  cluster.run(5_000);
  cluster.setMember(lost, "alive");
  cluster.run(1_000);
  cluster.setMember(lost, "failed");
  const commands = cluster.commands.length;
  cluster.run(4_500);
  t.equal(cluster.commands.length, commands);
  cluster.run(1_500);
  t.ok(cluster.commands.length > commands);
});

t.test("a node that is back in time keeps its task", async (t) => {
  const cluster = singleReplica({ afterMs: 30_000 });
  const before = cluster.running();
  cluster.setMember(currentNode(cluster), "failed");
  cluster.run(25_000);
  cluster.setMember(currentNode(cluster), "alive");
  cluster.run(60_000);
  t.strictSame(cluster.running(), before);
});

t.test("when a node comes back", async (t) => {
  t.test("the replacement stays by default", async (t) => {
    const cluster = singleReplica({ afterMs: 1_000 });
    const [original] = cluster.running();
    cluster.setMember(currentNode(cluster), "failed");
    cluster.run(10_000);
    cluster.setMember(original?.nodeId ?? "", "alive");
    cluster.run(10_000);
    t.equal(cluster.running().length, 1);
    t.not(cluster.running()[0]?.id, original?.id);
  });

  t.test("before the replacement serves, the original is kept and serves throughout", async (t) => {
    const cluster = new FakeCluster(names, { startMs: { min: 15_000, max: 16_000 } });
    cluster.put({ mode: { kind: "replicated", replicas: 1 } });
    cluster.run(20_000);
    const before = cluster.running();
    cluster.setMember(currentNode(cluster), "failed");
    cluster.run(10_000);
    t.equal(cluster.running().length, 2, "another one starts");
    cluster.setMember(before[0]?.nodeId ?? "", "alive");
    cluster.run(30_000, () => t.ok(cluster.serving().some(({ id }) => id === before[0]?.id)));
    t.strictSame(cluster.running(), before);
  });

  t.test("with keep-original, the original stays and the replacement stops", async (t) => {
    const cluster = singleReplica({ afterMs: 1_000, reconnect: "keep-original" });
    const [original] = cluster.running();
    cluster.setMember(currentNode(cluster), "failed");
    cluster.run(10_000);
    t.equal(cluster.serving().length, 1, "another one serves meanwhile");
    t.equal(cluster.running().length, 2, "the original is not stopped");
    cluster.setMember(original?.nodeId ?? "", "alive");
    cluster.run(10_000, () => t.ok(cluster.serving().length >= 1));
    t.strictSame(cluster.running(), [original]);
    t.equal(cluster.state.tasks.size, 1);
  });

  t.test("with keep-original, an original that no longer serves is stopped", async (t) => {
    const cluster = singleReplica({ afterMs: 1_000, reconnect: "keep-original" });
    const [original] = cluster.running();
    cluster.setMember(currentNode(cluster), "failed");
    cluster.run(10_000);
    if (original !== undefined) cluster.setStatus(original.id, { phase: "preparing", restarts: 1 });
    cluster.setMember(original?.nodeId ?? "", "alive");
    cluster.run(10_000, () => t.ok(cluster.serving().length >= 1));
    t.equal(cluster.running().length, 1);
    t.not(cluster.running()[0]?.id, original?.id);
  });

  t.test("with keep-original, a lost replacement is replaced too", async (t) => {
    const cluster = singleReplica({ afterMs: 1_000, reconnect: "keep-original" });
    const [original] = cluster.running();
    cluster.setMember(currentNode(cluster), "failed");
    cluster.run(8_000);
    const second = cluster.serving()[0]?.nodeId ?? "";
    cluster.setMember(second, "failed");
    cluster.run(8_000);
    t.equal(cluster.serving().length, 1);
    t.equal(cluster.running().length, 2);
    cluster.setMember(second, "alive");
    cluster.setMember(original?.nodeId ?? "", "alive");
    cluster.run(20_000);
    t.strictSame(cluster.running(), [original]);
  });

  t.test("with keep-original, an outdated original is not kept", async (t) => {
    const cluster = singleReplica({ afterMs: 1_000, reconnect: "keep-original" });
    const [original] = cluster.running();
    cluster.setMember(currentNode(cluster), "failed");
    cluster.run(8_000);
    cluster.put({
      mode: { kind: "replicated", replicas: 1 },
      failover: { afterMs: 1_000, reconnect: "keep-original" },
      template: template({ image: "web:2" }),
    });
    cluster.run(30_000);
    cluster.setMember(original?.nodeId ?? "", "alive");
    cluster.run(20_000);
    t.equal(cluster.running().length, 1);
    t.equal(cluster.running()[0]?.revision, 2);
  });
});

t.test("when a node's container engine is unresponsive", async (t) => {
  t.test("its tasks are replaced, and stopped once it recovers", async (t) => {
    const cluster = singleReplica({});
    const [original] = cluster.running();
    const from = cluster.now;
    cluster.silenceEngine(currentNode(cluster));
    let replacedAt = 0;
    cluster.run(20_000, () => {
      if (replacedAt === 0 && cluster.running()[0]?.id !== original?.id) replacedAt = cluster.now;
    });
    const tookMs = replacedAt - from;
    t.ok(tookMs >= 10_000 && tookMs < 11_000, `${tookMs} ms`);
    t.match(cluster.state.tasks.get(original?.id ?? taskId("")), {
      desired: "stopped",
      stopReason: /^Its node's container engine was lost; a new task on n\d replaces it\.$/,
    });
    t.equal(cluster.serving().length, 2, "the old task may keep running");
    cluster.silenceEngine(original?.nodeId ?? "", false);
    cluster.run(10_000);
    t.equal(cluster.serving().length, 1);
    t.equal(cluster.state.tasks.size, 1);
  });

  t.test("its tasks are kept if it recovers in time", async (t) => {
    const cluster = singleReplica({});
    const before = cluster.running();
    cluster.silenceEngine(currentNode(cluster));
    cluster.run(9_000);
    cluster.silenceEngine(currentNode(cluster), false);
    cluster.run(20_000);
    t.strictSame(cluster.running(), before);
  });

  t.test("a fenced task is not replaced, since its stop cannot be confirmed", async (t) => {
    const cluster = singleReplica({ afterMs: 30_000, isFenced: true });
    const before = cluster.running();
    cluster.silenceEngine(currentNode(cluster));
    cluster.run(120_000);
    t.strictSame(cluster.running(), before);
  });

  t.test("a stopped task missing from the report does not count as ended", async (t) => {
    const cluster = singleReplica({ afterMs: 30_000, isFenced: true });
    const [before] = cluster.running();
    cluster.silenceEngine(currentNode(cluster));
    if (before !== undefined) cluster.dropFromReport(before.id);
    cluster.drain(currentNode(cluster));
    cluster.run(60_000);
    matchWhole(t, cluster.tasks(), [{ id: before?.id, desired: "stopped" }], "it is not replaced");
  });

  t.test("a global job finishes without the node", async (t) => {
    const cluster = new FakeCluster(names, { behaviourOf: () => "completes", workMs: 5_000 });
    cluster.put({ mode: { kind: "global-job", retries: 0 } });
    cluster.run(2_000);
    cluster.silenceEngine("n1");
    cluster.run(60_000);
    matchWhole(t, cluster.state.services.get(web)?.runs, [{ state: "succeeded" }]);
  });
});

t.test("a fenced service", async (t) => {
  const failover = { afterMs: 30_000, isFenced: true } as const;
  const lease = leaseMs({ failover }) ?? 0;

  t.test("is replaced after its failover time, and not before", async (t) => {
    const cluster = singleReplica(failover);
    cluster.setMember(currentNode(cluster), "failed");
    const from = cluster.now;
    let createdAt = 0;
    cluster.run(60_000, () => {
      if (createdAt === 0 && cluster.running().length > 0 && cluster.commands.length > 2) {
        createdAt = cluster.now;
      }
    });
    const tookMs = createdAt - from;
    t.ok(tookMs >= 30_000 && tookMs < 31_000, `${tookMs} ms`);
    t.equal(cluster.serving().length, 1);
  });

  t.test("reports that it waits for the old task to stop", async (t) => {
    const cluster = singleReplica(failover);
    cluster.setMember(currentNode(cluster), "failed");
    cluster.run(10_000);
    matchWhole(t, cluster.lastPlan.explanations.get(web), [{ cause: "waiting_for_stop" }]);
  });

  for (const seed of Array.from({ length: perTier({ gate: 4, full: 40 }) }, (_, i) => i + 1)) {
    t.test(
      `seed ${seed}: never runs two tasks, across leader changes and reconnects`,
      async (t) => {
        const random = seededRandom(seed);
        const cluster = singleReplica(failover, seed);
        const [victim] = cluster.running();
        const node = victim?.nodeId ?? nodeId("");
        // Partitioned: the leader notices later, and the node stops its task by its own clock.
        const cutAt = cluster.now;
        const diesAt = cutAt + lease - fenceMarginMs;
        const noticedAt = cutAt + 1_500 + randomBelow(random, 9_000);
        const backAt = noticedAt + randomBelow(random, 60_000);
        let isBack = false;
        let isNoticed = false;
        const runsThere = () => !isBack && cluster.now < diesAt;
        cluster.run(120_000, () => {
          if (!isNoticed && cluster.now >= noticedAt) {
            isNoticed = true;
            cluster.setMember(node, "failed");
          }
          if (!isBack && cluster.now >= backAt) {
            isBack = true;
            cluster.setMember(node, "alive");
          }
          if (randomBelow(random, 20) === 0) cluster.changeLeader();
          const others = cluster.serving().filter(({ id }) => id !== victim?.id);
          const there = cluster.serving().some(({ id }) => id === victim?.id) || runsThere();
          t.ok(others.length + (there ? 1 : 0) <= 1, "at most one task runs");
        });
        cluster.run(60_000);
        t.equal(cluster.serving().length, 1, "and one in the end");
        t.equal(cluster.running().length, 1);
      },
    );
  }

  t.test("stops first when its node drains", async (t) => {
    const cluster = singleReplica(failover);
    cluster.drain(currentNode(cluster));
    cluster.run(30_000, () => t.ok(cluster.serving().length <= 1));
    t.equal(cluster.serving().length, 1);
    t.equal(cluster.running().length, 1);
  });

  t.test("does not fill a new slot while the lost task may still run", async (t) => {
    const cluster = new FakeCluster(names);
    const spec = { failover, update: { ...serviceSpec().update, order: "stop-first" } } as const;
    cluster.put({ ...spec, mode: { kind: "replicated", replicas: 2 } });
    cluster.run(8_000);
    const [first] = cluster.running();
    cluster.setMember(first?.nodeId ?? "", "failed");
    cluster.run(10_000);
    cluster.scale(1);
    cluster.run(2_000);
    cluster.scale(2);
    cluster.run(5_000);
    t.equal(cluster.serving().length, 1, "the other one");
    cluster.run(40_000);
    t.equal(cluster.serving().length, 2);
  });

  t.test("is replaced at once when its node is removed", async (t) => {
    const cluster = singleReplica(failover);
    const node = nodeId(currentNode(cluster));
    cluster.setMember(node, "failed");
    cluster.submit({ kind: "remove_node", nodeId: node });
    cluster.run(5_000);
    t.equal(cluster.serving().length, 1);
  });
});

t.test("a terminally failed task is replaced on another node", async (t) => {
  const cluster = singleReplica({});
  const [first] = cluster.running();
  if (first !== undefined) cluster.fail(first.id, "exited with code 1, six times in a row");
  cluster.run(10_000);
  const [second] = cluster.serving();
  t.not(second?.nodeId, first?.nodeId);
  t.match(second?.reason, /^Replaces the task that failed on n\d\.$/);
});

t.test("keep-unhealthy: a paused rollout keeps its unhealthy task for debugging", async (t) => {
  const check: HealthCheckSpec = {
    test: { kind: "tcp", port: 80 },
    intervalMs: 1_000,
    timeoutMs: 1_000,
    retries: 1,
    startPeriodMs: 0,
    startIntervalMs: 1_000,
  };
  for (const keepUnhealthy of [true, undefined] as const) {
    const cluster = new FakeCluster(names);
    cluster.put();
    cluster.run(8_000);
    const healthCheck = { ...check, ...(keepUnhealthy && { keepUnhealthy }) };
    cluster.put({ template: template({ image: "web:2", healthCheck }) });
    cluster.run(2_500);
    const bad = cluster.running().find(({ revision }) => revision === 2);
    if (bad !== undefined) cluster.setStatus(bad.id, { phase: "running", health: "unhealthy" });
    cluster.run(20_000, () => t.ok(cluster.serving().length >= 3));
    t.equal(cluster.state.services.get(web)?.rollout, "paused");
    t.equal(
      cluster.running().some(({ id }) => id === bad?.id),
      keepUnhealthy === true,
    );
  }
});
