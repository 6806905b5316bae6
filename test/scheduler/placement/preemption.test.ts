import t from "tap";
import {
  nodeId,
  randomBelow,
  type ServiceKey,
  seededRandom,
  serviceKey,
} from "../../../src/lib/index.ts";
import { finishSteps } from "../../../src/lib/steps.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { templateOf } from "../../../src/model/state/index.ts";
import { explainService, whatIf } from "../../../src/scheduler/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { perTier } from "../../tier.ts";
import { FakeCluster } from "../fake-cluster.ts";

const GiB = 2 ** 30;
const capacity = { cpuMillis: 1_000, memoryBytes: GiB };

function buildSpec(
  name: string,
  options: {
    readonly priority?: number;
    readonly replicas?: number;
    readonly cpuMillis?: number;
    readonly port?: number;
  },
): Partial<ServiceSpec> {
  const { priority, replicas = 1, cpuMillis = 500, port } = options;
  const hostPorts =
    port === undefined
      ? []
      : [
          {
            target: 80,
            published: port,
            protocol: "tcp" as const,
            mode: "host" as const,
            appProtocol: "auto" as const,
          },
        ];
  return {
    name,
    mode: { kind: "replicated", replicas },
    template: template({ reservations: { cpuMillis, memoryBytes: 1 }, hostPorts }),
    placement: { constraints: [], ...(priority === undefined ? {} : { priority }) },
  };
}

const batch = serviceKey("shop", "batch");
const web = serviceKey("shop", "web");
const other = serviceKey("shop", "other");

function stops(cluster: FakeCluster): readonly string[] {
  return cluster.commands.flatMap(({ stop }) => stop.map(({ reason }) => reason));
}

function pendingText(cluster: FakeCluster, key: ServiceKey): string {
  return (cluster.lastPlan.explanations.get(key) ?? []).map(({ message }) => message).join("\n");
}

t.test(
  "a higher priority preempts a lower one, which returns when capacity frees up",
  async (t) => {
    const cluster = new FakeCluster(["n1", "n2"], { capacity });
    cluster.put(buildSpec("batch", { replicas: 4 }));
    cluster.run(3_000);
    t.equal(cluster.serving(batch).length, 4);
    cluster.put(buildSpec("web", { priority: 100, replicas: 1 }));
    cluster.plan();
    cluster.plan();
    t.equal(cluster.running(web).length, 0, "not before the other one has stopped");
    t.match(pendingText(cluster, web), /shop\/web\.1 waits for room on n1/);
    cluster.run(6_000);
    t.equal(cluster.serving(web).length, 1);
    t.equal(cluster.serving(batch).length, 3);
    t.strictSame(stops(cluster), ["Preempted by shop/web.1 (priority 100 > 0)."]);
    t.match(
      pendingText(cluster, batch),
      /shop\/batch\.\d is pending: n1, n2: .*CPUs needed.*Preempted by shop\/web\.1 \(priority 100 > 0\)/,
    );
    const why = explainService(
      { ...cluster, observations: cluster.observations, now: cluster.now },
      batch,
    );
    t.match(why?.pending[0]?.message, /Preempted by shop\/web\.1/, "the same from `skein why`");

    cluster.submit({ kind: "remove_services", services: [web] });
    cluster.run(6_000);
    t.equal(cluster.serving(batch).length, 4, "once capacity is free again");
    t.equal(cluster.plan(), false);
  },
);

t.test("an equal or lower priority never preempts", async (t) => {
  const cluster = new FakeCluster(["n1"], { capacity });
  cluster.put(buildSpec("batch", { replicas: 2, priority: 5 }));
  cluster.run(3_000);
  for (const priority of [5, 0, -3]) {
    cluster.put(buildSpec("web", { priority }));
    cluster.run(3_000);
    t.equal(cluster.running(web).length, 0, `priority ${priority}`);
  }
  t.strictSame(stops(cluster), []);
});

t.test("preemption picks the node with the fewest and lowest victims", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"], { capacity });
  const on = (node: string, name: string, replicas: number, cpuMillis: number, priority: number) =>
    cluster.put({
      ...buildSpec(name, { replicas, cpuMillis }),
      placement: { constraints: [{ key: "node.id", operator: "==", value: node }], priority },
    });
  on("n1", "batch", 4, 250, 0);
  on("n2", "other", 1, 900, 20);
  on("n3", "third", 1, 900, 10);
  cluster.run(3_000);
  cluster.put(buildSpec("web", { priority: 100, cpuMillis: 800 }));
  cluster.run(6_000);
  t.strictSame(
    cluster.perNode(web),
    { n3: 1 },
    "one task of priority 10, not 3 of 0, not one of 20",
  );
});

t.test("nothing is preempted if that would not free enough", async (t) => {
  const cluster = new FakeCluster(["n1"], { capacity });
  cluster.put(buildSpec("batch", { replicas: 1, cpuMillis: 300 }));
  cluster.put(buildSpec("other", { replicas: 1, cpuMillis: 700, priority: 100 }));
  cluster.run(3_000);
  cluster.put(buildSpec("web", { priority: 100, cpuMillis: 400 }));
  cluster.run(3_000);
  t.strictSame(stops(cluster), []);
  t.match(pendingText(cluster, web), /0\.4 CPUs needed, 0 of 1 free/);
});

t.test("a host port is taken over from a lower priority only", async (t) => {
  const cluster = new FakeCluster(["n1"], { capacity });
  cluster.put(buildSpec("batch", { cpuMillis: 100, port: 8_080 }));
  cluster.put(buildSpec("other", { cpuMillis: 100, port: 9_090, priority: 100 }));
  cluster.run(3_000);
  cluster.put(buildSpec("web", { cpuMillis: 100, priority: 100, port: 9_090 }));
  cluster.run(3_000);
  t.strictSame(stops(cluster), []);
  cluster.put(buildSpec("web", { cpuMillis: 100, priority: 100, port: 8_080 }));
  cluster.run(6_000);
  t.equal(cluster.serving(web).length, 1);
  t.equal(cluster.running(batch).length, 0);
  t.equal(cluster.serving(other).length, 1);
});

const rolling = { ...serviceSpec().update, waitsForRoom: true } as const;
const blueGreen = { ...rolling, strategy: { kind: "blue-green", keepMs: 0 } } as const;
for (const [kind, update] of Object.entries({ rolling, "blue-green": blueGreen })) {
  t.test(`a ${kind} update waits for capacity and never preempts`, async (t) => {
    const cluster = new FakeCluster(["n1"], { capacity });
    const changed = { ...buildSpec("web", { priority: 100 }), update };
    cluster.put(changed);
    cluster.put(buildSpec("batch", {}));
    cluster.run(3_000);
    const image = template({ image: "web:2", reservations: { cpuMillis: 500, memoryBytes: 1 } });
    cluster.put({ ...changed, template: image });
    cluster.run(3_000);
    t.strictSame(stops(cluster), []);
    t.equal(cluster.serving(batch).length, 1);
    t.match(pendingText(cluster, web), /CPUs needed/);
  });
}

t.test("a task that lost its node preempts a lower priority", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], { capacity });
  const constraints = [{ key: "node.id", operator: "==" as const, value: "n2" }];
  cluster.put({ ...buildSpec("batch", { replicas: 2 }), placement: { constraints } });
  cluster.run(2_000);
  cluster.put(buildSpec("web", { priority: 1, replicas: 2 }));
  cluster.run(3_000);
  t.strictSame(cluster.perNode(web), { n1: 2 });
  cluster.setMember("n1", "failed");
  cluster.run(15_000);
  t.strictSame(cluster.perNode(web), { n2: 2 });
  t.equal(cluster.running(batch).length, 0);
});

t.test("a preempted job task runs again without counting as a failure", async (t) => {
  const behaviourOf = (image: string) => (image === "job" ? "completes" : "serves");
  const cluster = new FakeCluster(["n1"], { capacity, behaviourOf, workMs: 4_000 });
  const job = serviceKey("shop", "job");
  const amounts = { cpuMillis: 1_000, memoryBytes: 1 };
  cluster.put({
    name: "job",
    mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 },
    template: template({ image: "job", reservations: amounts }),
  });
  cluster.run(3_000);
  cluster.put(buildSpec("web", { priority: 1 }));
  cluster.run(6_000);
  t.equal(cluster.serving(web).length, 1);
  t.equal(cluster.running(job).length, 0);
  cluster.submit({ kind: "remove_services", services: [web] });
  cluster.run(12_000);
  matchWhole(t, cluster.state.services.get(job)?.runs, [{ state: "succeeded" }]);
});

t.test("a job of higher priority preempts services", async (t) => {
  const cluster = new FakeCluster(["n1"], {
    capacity,
    behaviourOf: (i) => (i === "job" ? "completes" : "serves"),
  });
  cluster.put(buildSpec("batch", { replicas: 2 }));
  cluster.run(3_000);
  const amounts = { cpuMillis: 600, memoryBytes: 1 };
  cluster.put({
    name: "job",
    mode: { kind: "replicated-job", completions: 2, parallelism: 1, retries: 0 },
    template: template({ image: "job", reservations: amounts }),
    placement: { constraints: [], priority: 10 },
  });
  cluster.run(20_000);
  matchWhole(t, cluster.state.services.get(serviceKey("shop", "job"))?.runs, [
    { state: "succeeded" },
  ]);
  t.equal(cluster.serving(batch).length, 2, "and the others are back after it");
});

t.test("a pod counts with its total reservation, both as preemptor and as victim", async (t) => {
  const cluster = new FakeCluster(["n1"], { capacity });
  const amounts = { cpuMillis: 400, memoryBytes: 1 };
  const own = template({ reservations: amounts });
  const sidecar = {
    ...own,
    name: "helper",
    role: "companion" as const,
  };
  const pod = template({ reservations: amounts, pod: { main: "web", others: [sidecar] } });
  cluster.put({ ...buildSpec("batch", {}), template: pod });
  cluster.run(3_000);
  cluster.put({ ...buildSpec("other", { priority: 5, cpuMillis: 300 }) });
  cluster.run(6_000);
  t.equal(cluster.running(batch).length, 0, "0.8 of 1 CPU are the pod's");
  cluster.put({ ...buildSpec("web", { priority: 100 }), template: pod });
  cluster.run(6_000);
  t.equal(cluster.serving(web).length, 1, "0.8 CPUs do not fit beside 0.3");
  t.equal(cluster.running(other).length, 0);
});

t.test("what-if shows which tasks would be preempted", async (t) => {
  const cluster = new FakeCluster(["n1"], { capacity });
  cluster.put(buildSpec("batch", { replicas: 2 }));
  cluster.run(3_000);
  const specs = [serviceSpec(buildSpec("web", { priority: 100 }))];
  const { state, now } = cluster;
  const result = finishSteps(
    whatIf(
      { state, observations: cluster.observations, now },
      { commands: [{ kind: "put_services", specs, nowMs: now }], kill: [], addNodes: [] },
    ),
  );
  if (result.kind === "rejected") throw new Error(result.message);
  const waiting = [...result.explanations.values()].flat().map(({ message }) => message);
  matchWhole(t, waiting, [
    /shop\/batch\.\d is pending: .*Preempted by shop\/web\.1 \(priority 100 > 0\)/,
  ]);
});

t.test(
  "under random load, only lower priorities are preempted, planning converges, and nothing waits needlessly",
  async (t) => {
    const seeds = perTier({ gate: 8, full: 60 });
    let preempted = 0;
    for (let seed = 1; seed <= seeds; seed += 1) {
      const random = seededRandom(seed);
      const nodes = Array.from({ length: 1 + randomBelow(random, 4) }, (_, i) => `n${i + 1}`);
      const cluster = new FakeCluster(nodes, { capacity, seed });
      for (let step = 0; step < 8; step += 1) {
        const kind = randomBelow(random, 10);
        if (kind === 0) cluster.setMember("n1", "failed");
        else if (kind === 1) cluster.setMember("n1", "alive");
        else {
          const port = randomBelow(random, 6) === 0 ? { port: 8_080 } : {};
          cluster.put(
            buildSpec(`s${randomBelow(random, 6)}`, {
              priority: 10 * (randomBelow(random, 5) - 1),
              replicas: 1 + randomBelow(random, 4),
              cpuMillis: 100 * (1 + randomBelow(random, 7)),
              ...port,
            }),
          );
        }
        cluster.run(randomBelow(random, 4_000));
      }
      cluster.setMember("n1", "alive");
      cluster.run(40_000);
      t.equal(cluster.plan(), false, `seed ${seed}: converged`);
      for (const reason of stops(cluster)) {
        const match = /^Preempted by .* \(priority (-?\d+) > (-?\d+)\)/.exec(reason);
        if (match === null) continue;
        preempted += 1;
        if (!(Number(match[1]) > Number(match[2]))) t.fail(`seed ${seed}: ${reason}`);
      }
      for (const missed of findMissedPreemptions(cluster)) t.fail(`seed ${seed}: ${missed}`);
    }
    t.ok(preempted > (seeds * 5) / 6, `${preempted} tasks were preempted`);
  },
);

/** Finds pending replicas that would fit if lower priorities were preempted. */
function findMissedPreemptions(cluster: FakeCluster): readonly string[] {
  const { state } = cluster;
  return [...state.services].flatMap(([key, { spec }]) => {
    const desired = spec.mode.kind === "replicated" ? spec.mode.replicas : 0;
    if (cluster.running(key).length >= desired || spec.template.hostPorts.length > 0) return [];
    const priority = spec.placement.priority ?? 0;
    const needed = spec.template.reservations.cpuMillis ?? 0;
    return [...state.nodes.keys()].flatMap((node) => {
      let held = 0;
      for (const task of state.tasks.values()) {
        const taskPriority = state.services.get(task.service)?.spec.placement.priority ?? 0;
        if (task.nodeId !== node || task.desired === "stopped" || taskPriority < priority) continue;
        held += templateOf(state, task)?.reservations.cpuMillis ?? 0;
      }
      return capacity.cpuMillis - held >= needed ? [`${key} waits, ${nodeId(node)} could`] : [];
    });
  });
}

t.test("capacity freed for a global service stays reserved on each node", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], { capacity });
  cluster.put(buildSpec("batch", { replicas: 2, cpuMillis: 600 }));
  cluster.run(3_000);
  cluster.put({
    ...buildSpec("web", { priority: 10, cpuMillis: 1_000 }),
    mode: { kind: "global" },
  });
  cluster.put(buildSpec("other", { cpuMillis: 400 }));
  cluster.run(10_000);
  t.equal(cluster.running().length, 2);
  t.strictSame(
    cluster.commands.flatMap(({ create }) => create).filter(({ service }) => service === other),
    [],
  );
});
