import t from "tap";
import { nodeId, serviceKey, taskId } from "../../src/lib/index.ts";
import type { PortSpec, ServiceSpec } from "../../src/model/spec/index.ts";
import { plan } from "../../src/scheduler/plan.ts";
import { serviceSpec, template } from "../builders.ts";
import { matchWhole } from "../match-whole.ts";
import { FakeCluster, web } from "./fake-cluster.ts";

const GiB = 2 ** 30;

function replicas(count: number): ServiceSpec["mode"] {
  return { kind: "replicated", replicas: count };
}

function hostPort(published: number): PortSpec {
  return { target: 80, published, protocol: "tcp", mode: "host", appProtocol: "auto" };
}

function reserving(cpuMillis: number, memoryBytes?: number) {
  return template({
    reservations: { cpuMillis, ...(memoryBytes === undefined ? {} : { memoryBytes }) },
  });
}

t.test("placement", async (t) => {
  t.test("spreads six tasks over three nodes 2/2/2", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put({ mode: replicas(6) });
    cluster.plan();
    t.strictSame(cluster.perNode(), { n1: 2, n2: 2, n3: 2 });
    t.strictSame(
      cluster.running().map((task) => task.slot),
      [1, 2, 3, 4, 5, 6],
    );
  });

  t.test("a busy node gets fewer of the next service", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put({ name: "busy", mode: replicas(3), placement: constraint("node.id", "==", "n1") });
    cluster.put({ mode: replicas(2) });
    cluster.run(2_000);
    t.strictSame(cluster.perNode(), { n2: 1, n3: 1 });
  });

  t.test("the order of the nodes does not affect the plan", async (t) => {
    const one = new FakeCluster(["n1", "n2", "n3"]);
    const other = new FakeCluster(["n3", "n2", "n1"]);
    for (const cluster of [one, other]) {
      cluster.put({ mode: replicas(4) });
      cluster.plan();
    }
    t.strictSame(one.lastPlan.command?.create, other.lastPlan.command?.create);
  });

  t.test("explains with numbers why no node fits, and places the task once one does", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"], {
      capacity: { cpuMillis: 1_000, memoryBytes: GiB },
    });
    cluster.put({ mode: replicas(1), template: reserving(1_500) });
    cluster.plan();
    t.equal(cluster.running().length, 0);
    const pending = cluster.lastPlan.explanations.get(web)?.[0];
    t.match(pending, { cause: "unplaceable", slot: 1 });
    t.equal(pending?.message, "shop/web.1 is pending: n1, n2: 1.5 CPUs needed, 1 of 1 free.");
    cluster.setCapacity("n2", { cpuMillis: 2_000, memoryBytes: GiB });
    cluster.plan();
    t.strictSame(cluster.perNode(), { n2: 1 });
    t.equal(cluster.lastPlan.explanations.size, 0);
  });

  const refusals: readonly {
    readonly name: string;
    readonly spec: Partial<ServiceSpec>;
    readonly prepare?: (cluster: FakeCluster) => void;
    readonly codes: readonly string[];
  }[] = [
    {
      name: "memory that is reserved by others does not count as free",
      spec: { mode: replicas(3), template: reserving(1, 3 * GiB) },
      prepare: (cluster) => {
        for (const node of ["n1", "n2"])
          cluster.setCapacity(node, { cpuMillis: 9, memoryBytes: 4 * GiB });
      },
      codes: ["insufficient_memory", "insufficient_memory"],
    },
    {
      name: "a second replica with the same static host port goes to another node, a third waits",
      spec: { mode: replicas(3), template: template({ hostPorts: [hostPort(8888)] }) },
      codes: ["host_port_in_use", "host_port_in_use"],
    },
    {
      name: "a node takes at most maxReplicasPerNode",
      spec: { mode: replicas(3), placement: { constraints: [], maxReplicasPerNode: 1 } },
      codes: ["max_replicas_per_node", "max_replicas_per_node"],
    },
    {
      name: "constraints name node attributes and labels",
      spec: { mode: replicas(1), placement: constraint("node.labels.disk", "==", "ssd") },
      codes: ["constraint", "constraint"],
    },
    {
      name: "an `in` constraint that lists no member refuses all nodes",
      spec: { mode: replicas(1), placement: constraint("node.hostname", "in", "n3,n4") },
      codes: ["constraint", "constraint"],
    },
    {
      name: "an `in` constraint refuses an unlisted node",
      spec: {
        mode: replicas(2),
        placement: { ...constraint("node.hostname", "in", "n2,n3"), maxReplicasPerNode: 1 },
      },
      codes: ["constraint", "max_replicas_per_node"],
    },
    {
      name: "a platform that no node has is refused",
      spec: { mode: replicas(1), placement: constraint("node.platform.arch", "==", "arm64") },
      codes: ["constraint", "constraint"],
    },
    {
      name: "draining and suspect nodes get no new task",
      spec: { mode: replicas(1) },
      prepare: (cluster) => {
        cluster.submit({ kind: "set_eligibility", nodeId: nodeId("n1"), eligibility: "drain" });
        cluster.setMember("n2", "suspect");
      },
      codes: ["draining", "not_alive"],
    },
  ];
  for (const { name, spec, prepare, codes } of refusals) {
    t.test(name, async (t) => {
      const cluster = new FakeCluster(["n1", "n2"]);
      prepare?.(cluster);
      cluster.put(spec);
      cluster.plan();
      const pending = cluster.lastPlan.explanations.get(web) ?? [];
      t.equal(pending.length, 1, "one replica is pending");
      t.strictSame(
        pending[0]?.nodes.map(({ code }) => code),
        codes,
      );
    });
  }

  t.test("a taken host port is explained with the task that holds it", async (t) => {
    const cluster = new FakeCluster(["n1"]);
    cluster.put({ mode: replicas(2), template: template({ hostPorts: [hostPort(8888)] }) });
    cluster.plan();
    t.equal(
      cluster.lastPlan.explanations.get(web)?.[0]?.message,
      "shop/web.2 is pending: n1: host port 8888/tcp is in use by shop/web.1.",
    );
  });
});

function constraint(
  key: string,
  operator: "==" | "!=" | "in",
  value: string,
): ServiceSpec["placement"] {
  return { constraints: [{ key, operator, value }] };
}

t.test("scaling", async (t) => {
  t.test("3 to 5 keeps the three and adds two in the free slots", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put();
    cluster.run(3_000);
    const before = cluster.running();
    cluster.scale(5);
    cluster.run(3_000);
    t.strictSame(cluster.running().slice(0, 3), before);
    t.strictSame(
      cluster.running().map((task) => task.slot),
      [1, 2, 3, 4, 5],
    );
  });

  t.test("5 to 2 stops the unhealthy one first, then the newest", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put();
    cluster.run(3_000);
    cluster.scale(5);
    cluster.run(3_000);
    const unhealthy = cluster.running().find((task) => task.slot === 1);
    cluster.setStatus(unhealthy?.id ?? taskId(""), { health: "unhealthy" });
    cluster.scale(2);
    cluster.plan();
    t.strictSame(
      cluster.commands.at(-1)?.stop.map(({ id }) => cluster.state.tasks.get(id)?.slot),
      [1, 5, 4],
    );
    t.strictSame(
      cluster.running().map((task) => task.slot),
      [2, 3],
    );
  });

  t.test("among equal tasks, one on the fullest node is stopped", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.put({ mode: replicas(3) });
    cluster.run(3_000);
    cluster.scale(2);
    cluster.plan();
    t.strictSame(cluster.perNode(), { n1: 1, n2: 1 });
  });

  t.test("during an update, outdated tasks are stopped before updated ones", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    const spec = {
      mode: replicas(6),
      update: { ...serviceSpec().update, order: "stop-first", monitorMs: 2_000 },
    } as const;
    cluster.put(spec);
    cluster.run(10_000);
    cluster.put({ ...spec, template: { ...serviceSpec().template, image: "web:2" } });
    const updated = () => cluster.serving().filter(({ revision }) => revision === 2);
    for (let waitedMs = 0; updated().length < 3 && waitedMs < 60_000; waitedMs += 100)
      cluster.run(100);
    const kept = updated().slice(0, 2);
    t.ok(cluster.serving().some(({ revision }) => revision === 1));
    cluster.scale(2);
    cluster.run(10_000);
    t.strictSame(cluster.running(), kept);
  });

  t.test("to zero stops all tasks and deletes them once they have exited", async (t) => {
    const cluster = new FakeCluster(["n1"]);
    cluster.put();
    cluster.run(3_000);
    cluster.scale(0);
    cluster.run(5_000);
    t.equal(cluster.state.tasks.size, 0);
  });
});

t.test("node failures and returns", async (t) => {
  t.test("a failed node's tasks are replaced after five seconds, not before", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put();
    cluster.run(10_000);
    cluster.setMember("n2", "failed");
    t.notOk(cluster.plan());
    t.equal(cluster.lastPlan.nextWakeMs, cluster.now + 5_000);
    cluster.now += 5_000;
    t.ok(cluster.plan());
    t.strictSame(
      cluster.perNode(),
      { n1: 2, n2: 1, n3: 1 },
      "the lost task is kept until its replacement serves",
    );
    cluster.run(3_000);
    t.strictSame(cluster.perNode(), { n1: 2, n3: 1 });
  });

  t.test("when it returns, exactly the desired count runs and the rest are deleted", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put();
    cluster.run(3_000);
    cluster.setMember("n2", "failed");
    cluster.run(8_000);
    const replaced = cluster.running();
    cluster.setMember("n2", "alive");
    cluster.run(6_000);
    t.strictSame(cluster.running(), replaced, "nothing moves back");
    t.equal(cluster.serving().length, 3);
    t.equal(cluster.state.tasks.size, 3);
  });

  t.test("a suspect node keeps its tasks", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.put();
    cluster.run(3_000);
    const before = cluster.running();
    cluster.setMember("n2", "suspect");
    cluster.run(20_000);
    t.strictSame(cluster.running(), before);
  });

  t.test("a task that no other node can take stays on its failed node", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.put({ mode: replicas(1), placement: constraint("node.id", "==", "n2") });
    cluster.run(3_000);
    const before = cluster.running();
    cluster.setMember("n2", "failed");
    cluster.run(8_000);
    t.strictSame(cluster.running(), before);
    t.match(cluster.lastPlan.explanations.get(web)?.[0]?.message, /n2: the node failed \d+ s ago/);
  });

  t.test("a node that was never seen counts as lost only after a delay", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.put({ mode: replicas(2) });
    cluster.run(3_000);
    const { members, reports } = cluster.observations;
    const known = new Map([...members].filter(([id]) => id === "n1"));
    const planAfter = (ms: number) =>
      plan({
        state: cluster.state,
        observations: { members: known, reports },
        now: cluster.now + ms,
        newTaskId: () => taskId("new"),
        leaderSinceMs: cluster.now,
      });
    t.equal(planAfter(14_000).command, undefined);
    matchWhole(t, planAfter(15_000).command?.create, [{ nodeId: "n1" }]);
  });

  t.test("a drain is start-first, even if updates are stop-first", async (t) => {
    for (const order of ["start-first", "stop-first"] as const) {
      const cluster = new FakeCluster(["n1", "n2", "n3"]);
      cluster.put({ update: { ...serviceSpec().update, order } });
      cluster.run(3_000);
      cluster.submit({ kind: "set_eligibility", nodeId: nodeId("n1"), eligibility: "drain" });
      cluster.run(10_000, () => t.ok(cluster.serving().length >= 3, `${order}: three serve`));
      t.equal(cluster.perNode()["n1"], undefined);
      t.equal(cluster.state.tasks.size, 3);
    }
  });

  t.test("a removed node's tasks are replaced elsewhere", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put();
    cluster.run(3_000);
    cluster.submit({ kind: "remove_node", nodeId: nodeId("n3") });
    cluster.run(3_000);
    t.strictSame(cluster.perNode(), { n1: 2, n2: 1 });
  });
});

t.test("global services", async (t) => {
  t.test("run once on every node, on one that joins, and leave one that drains", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put({ mode: { kind: "global" } });
    cluster.run(3_000);
    t.strictSame(cluster.perNode(), { n1: 1, n2: 1, n3: 1 });
    cluster.join("n4");
    cluster.run(3_000);
    t.strictSame(cluster.perNode(), { n1: 1, n2: 1, n3: 1, n4: 1 });
    cluster.submit({ kind: "set_eligibility", nodeId: nodeId("n2"), eligibility: "drain" });
    cluster.run(3_000);
    t.strictSame(cluster.perNode(), { n1: 1, n3: 1, n4: 1 });
  });

  t.test("keep their task while their node is down", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.put({ mode: { kind: "global" } });
    cluster.run(3_000);
    const before = cluster.running();
    cluster.setMember("n2", "failed");
    cluster.run(10_000);
    t.strictSame(cluster.running(), before);
  });

  t.test("with a static host port are updated stop-first", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    const spec = { mode: { kind: "global" } } as const;
    cluster.put({ ...spec, template: template({ hostPorts: [hostPort(9100)] }) });
    cluster.run(3_000);
    cluster.put({ ...spec, template: template({ image: "web:2", hostPorts: [hostPort(9100)] }) });
    let fewest = 2;
    cluster.run(20_000, () => {
      fewest = Math.min(fewest, cluster.serving().length);
    });
    t.equal(fewest, 1, "one at a time");
    t.strictSame(
      cluster.running().map((task) => task.revision),
      [2, 2],
    );
  });
});

t.test("terminated tasks", async (t) => {
  t.test("that failed are replaced on another node, with growing backoff", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"], {
      behaviourOf: () => "fails",
      startMs: { min: 0, max: 1 },
    });
    cluster.put({ mode: replicas(1) });
    const creations: number[] = [];
    cluster.run(120_000, () => undefined, 100);
    for (const { create } of cluster.commands) {
      for (const task of create) creations.push(task.createdAtMs);
    }
    const pauses = creations.slice(1).map((at, i) => at - (creations[i] ?? 0));
    t.ok(pauses.length >= 5 && pauses.length <= 8, `${pauses.length} replacements in two minutes`);
    t.strictSame(
      pauses,
      pauses.toSorted((a, b) => a - b),
    );
    const first = cluster.commands.slice(0, 3).flatMap(({ create }) => create);
    t.not(first[0]?.nodeId, first[1]?.nodeId);
    t.ok(cluster.state.tasks.size <= 8, "few failed tasks are kept");
  });

  t.test("that back off are explained with their retry time", async (t) => {
    const cluster = new FakeCluster(["n1"]);
    cluster.put({ mode: replicas(1) });
    cluster.run(3_000);
    cluster.fail(cluster.running()[0]?.id ?? taskId(""));
    cluster.plan();
    t.match(cluster.lastPlan.explanations.get(web)?.[0], {
      cause: "backing_off",
      message: "shop/web.1 has failed; a new task is tried in 1 s.",
      retryAtMs: cluster.now + 1_000,
    });
    t.equal(cluster.lastPlan.nextWakeMs, cluster.now + 1_000);
    cluster.run(3_000);
    t.equal(cluster.serving().length, 1);
    cluster.run(65_000);
    t.equal(cluster.state.tasks.size, 1, "the failure is pruned after a healthy minute");
  });

  t.test(
    "that completed are replaced as soon as their successor completes, even on a revert",
    async (t) => {
      const cluster = new FakeCluster(["n1"], { behaviourOf: () => "completes" });
      const restart = { condition: "none", delayMs: 0, windowMs: 0 } as const;
      const update = { ...serviceSpec().update, order: "start-first", monitorMs: 60_000 } as const;
      for (const image of ["a", "b", "a"]) {
        cluster.put({ mode: replicas(1), update, template: template({ restart, image }) });
        cluster.run(10_000);
      }
      matchWhole(t, cluster.running(), [{ revision: 3 }]);
    },
  );

  t.test("that completed, or may not be restarted, are left alone", async (t) => {
    const cluster = new FakeCluster(["n1"]);
    const restart = { condition: "none", delayMs: 0, windowMs: 0 } as const;
    cluster.put({ mode: replicas(1), template: template({ restart }) });
    cluster.run(3_000);
    const [task] = cluster.running();
    cluster.fail(task?.id ?? taskId(""));
    cluster.run(3_000);
    // The result is committed, so its node may forget it.
    matchWhole(t, cluster.running(), [{ ...task, result: { outcome: "failed" } }]);
    t.notOk(cluster.plan(), "nothing more is planned");
  });
});

t.test("a report from before the stop does not prove that the task has ended", async (t) => {
  const cluster = new FakeCluster(["n1"]);
  cluster.put({ mode: replicas(1) });
  cluster.plan();
  cluster.scale(0);
  cluster.plan();
  t.notOk(cluster.plan(), "its node may be starting it just now");
  t.equal(cluster.state.tasks.size, 1);
  cluster.advance(100);
  t.ok(cluster.plan());
  t.equal(cluster.state.tasks.size, 0);
});

t.test("removed services leave no tasks behind", async (t) => {
  const cluster = new FakeCluster(["n1"]);
  cluster.put();
  cluster.run(3_000);
  cluster.submit({ kind: "remove_services", services: [serviceKey("shop", "web")] });
  cluster.run(5_000);
  t.equal(cluster.state.tasks.size, 0);
});
