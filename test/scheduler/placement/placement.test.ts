import t from "tap";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { nodeId, randomBelow, seededRandom, serviceKey } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { template } from "../../builders.ts";
import { FakeCluster, web } from "../fake-cluster.ts";

const GiB = 2 ** 30;

function replicas(count: number): ServiceSpec["mode"] {
  return { kind: "replicated", replicas: count };
}

function reserving(cpuMillis: number, memoryBytes = 1) {
  return template({ reservations: { cpuMillis, memoryBytes } });
}

function parsePlacement(text: string): ServiceSpec["placement"] {
  const parsed = parseManifest({ files: [{ name: "c.yaml", text }], environment: {} });
  if (parsed.kind === "invalid") throw new Error(JSON.stringify(parsed.problems));
  return parsed.manifest.services[0]?.placement ?? { constraints: [] };
}

function pendingText(cluster: FakeCluster, key = web): string {
  return (cluster.lastPlan.explanations.get(key) ?? []).map(({ message }) => message).join("\n");
}

t.test("with one CPU free on each node 1.5 CPUs wait and 0.9 are placed", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"], {
    capacity: { cpuMillis: 1_000, memoryBytes: GiB },
  });
  cluster.put({ name: "large", mode: replicas(1), template: reserving(1_500) });
  cluster.put({ mode: replicas(1), template: reserving(900) });
  cluster.run(2_000);
  t.equal(cluster.running(serviceKey("shop", "large")).length, 0);
  t.equal(cluster.serving().length, 1);
});

t.test("a node with an unresponsive engine gets no tasks until it recovers", (t) => {
  const cluster = new FakeCluster(["n1", "n2"]);
  cluster.put({ mode: replicas(1) });
  cluster.silenceEngine("n1");
  cluster.run(2_000);
  t.strictSame(cluster.perNode(), { n2: 1 });
  cluster.silenceEngine("n2");
  cluster.put({ mode: replicas(2) });
  cluster.run(2_000);
  t.match(pendingText(cluster), /n1, n2: its container engine is not responding/);
  cluster.silenceEngine("n1", false);
  cluster.run(2_000);
  t.strictSame(cluster.perNode(), { n1: 1, n2: 1 });
  t.end();
});

t.test("six equal tasks on three equal nodes are two on each", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  cluster.put({ mode: replicas(6) });
  cluster.run(2_000);
  t.strictSame(cluster.perNode(), { n1: 2, n2: 2, n3: 2 });
});

t.test("a busy node gets fewer tasks of a new service", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  const onFirst = { constraints: [{ key: "node.id", operator: "==" as const, value: "n1" }] };
  cluster.put({ name: "busy", mode: replicas(4), placement: onFirst });
  cluster.put({ mode: replicas(4) });
  cluster.run(2_000);
  t.strictSame(cluster.perNode(), { n1: 1, n2: 2, n3: 1 });
});

t.test("pack fills the fewest nodes and begins another only when one is full", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"], {
    capacity: { cpuMillis: 1_000, memoryBytes: GiB },
  });
  const packed = { constraints: [], strategy: "pack" as const };
  cluster.put({ mode: replicas(5), template: reserving(250), placement: packed });
  cluster.run(2_000);
  t.strictSame(cluster.perNode(), { n1: 4, n2: 1 });
});

for (const strategy of ["pack", undefined] as const) {
  t.test(`${strategy ?? "spread"} uses the available capacity and never overcommits`, async (t) => {
    const random = seededRandom(11);
    for (let round = 0; round < 40; round += 1) {
      const nodes = Array.from({ length: 1 + randomBelow(random, 6) }, (_, i) => `n${i}`);
      const cluster = new FakeCluster(nodes);
      const sizes = new Map(nodes.map((name) => [name, 500 + randomBelow(random, 4_000)]));
      for (const [name, cpuMillis] of sizes) {
        cluster.setCapacity(name, { cpuMillis, memoryBytes: GiB });
      }
      const needs = new Map<string, number>();
      for (let i = 0; i < 8; i += 1) {
        const cpuMillis = 50 + randomBelow(random, 1_500);
        needs.set(`shop/s${i}`, cpuMillis);
        cluster.put({
          name: `s${i}`,
          mode: replicas(1 + randomBelow(random, 5)),
          template: reserving(cpuMillis),
          placement: { constraints: [], ...(strategy === undefined ? {} : { strategy }) },
        });
      }
      cluster.run(1_500);
      let mostFree = 0;
      for (const [name, cpuMillis] of sizes) {
        let used = 0;
        for (const task of cluster.state.tasks.values()) {
          if (task.nodeId === nodeId(name)) used += needs.get(task.service) ?? 0;
        }
        if (used > cpuMillis) t.fail(`${name} has ${cpuMillis}, ${used} are reserved`);
        mostFree = Math.max(mostFree, cpuMillis - used);
      }
      for (const [key, { spec }] of cluster.state.services) {
        const { mode } = spec;
        const isWhole = mode.kind === "replicated" && cluster.running(key).length === mode.replicas;
        const needed = needs.get(key) ?? 0;
        if (!isWhole && needed <= mostFree) t.fail(`${key} needs ${needed}, ${mostFree} are free`);
      }
    }
  });
}

t.test("a pending task is placed once it fits, because", async (t) => {
  const cases: readonly { readonly name: string; readonly make: (cluster: FakeCluster) => void }[] =
    [
      { name: "another service was removed", make: (cluster) => removeBlocker(cluster) },
      { name: "another service was scaled down", make: (cluster) => scaleBlocker(cluster) },
      { name: "a node joined", make: (cluster) => cluster.join("n2") },
      {
        name: "the node gained capacity",
        make: (cluster) => cluster.setCapacity("n1", { cpuMillis: 9_000, memoryBytes: GiB }),
      },
      {
        name: "it reserves less",
        make: (cluster) => cluster.put({ mode: replicas(1), template: reserving(10) }),
      },
    ];
  for (const { name, make } of cases) {
    t.test(name, async (t) => {
      const cluster = new FakeCluster(["n1"]);
      cluster.put({ name: "blocker", mode: replicas(1), template: reserving(3_900) });
      cluster.run(2_000);
      cluster.put({ mode: replicas(1), template: reserving(1_000) });
      cluster.run(2_000);
      t.match(pendingText(cluster), "n1: 1 CPU needed, 0.1 of 4 free");
      make(cluster);
      cluster.run(4_000);
      t.equal(cluster.serving().length, 1);
      t.equal(pendingText(cluster), "");
    });
  }
});

function removeBlocker(cluster: FakeCluster): void {
  cluster.submit({ kind: "remove_services", services: [serviceKey("shop", "blocker")] });
}

function scaleBlocker(cluster: FakeCluster): void {
  const service = serviceKey("shop", "blocker");
  cluster.submit({ kind: "scale_service", service, replicas: 0, nowMs: cluster.now });
}

t.test("a platform excludes other nodes, and the pending reason names theirs", async (t) => {
  const cluster = new FakeCluster(["n1"]);
  cluster.setPlatform("n1", { os: "linux", arch: "arm64" });
  const placement = parsePlacement("services: {web: {image: web, platform: linux/amd64}}");
  cluster.put({ mode: replicas(2), placement });
  cluster.plan();
  t.match(
    pendingText(cluster),
    "n1: constraint node.platform.arch == amd64 is not met (it is arm64)",
  );
  cluster.join("n2");
  cluster.run(2_000);
  t.strictSame(cluster.perNode(), { n2: 2 });
});

t.test("a static host port that is taken everywhere is named with its holders", async (t) => {
  const cluster = new FakeCluster(["n1", "n2"]);
  const port = { target: 80, published: 8888, protocol: "tcp", mode: "host", appProtocol: "auto" };
  cluster.put({ mode: replicas(3), template: template({ hostPorts: [port as never] }) });
  cluster.run(2_000);
  t.strictSame(cluster.perNode(), { n1: 1, n2: 1 });
  t.equal(
    pendingText(cluster),
    "shop/web.3 is pending: n1: host port 8888/tcp is in use by shop/web.1; n2: host port 8888/tcp is in use by shop/web.2.",
  );
  cluster.put({ mode: { kind: "global" }, template: template({ hostPorts: [port as never] }) });
  cluster.put({ name: "other", template: template({ hostPorts: [port as never] }) });
  cluster.run(2_000);
  const other = cluster.lastPlan.explanations.get(serviceKey("shop", "other")) ?? [];
  t.match(
    other[0]?.message,
    /by shop\/web\.n1; n2: .* by shop\/web\.n2\./,
    "as `skein ps` names them",
  );
});

t.test("preferences spread over the values of a label before they spread over nodes", async (t) => {
  const zones = { a1: "a", a2: "a", a3: "a", b1: "b", c1: undefined };
  const cluster = new FakeCluster([]);
  for (const [name, zone] of Object.entries(zones)) {
    cluster.join(name, zone === undefined ? {} : { zone });
  }
  const text =
    "services: {web: {image: web, deploy: {placement: {preferences: [{spread: node.labels.zone}]}}}}";
  cluster.put({ mode: replicas(6), placement: parsePlacement(text) });
  cluster.run(2_000);
  const { a1 = 0, a2 = 0, a3 = 0, b1, c1 } = cluster.perNode();
  t.strictSame({ a: a1 + a2 + a3, b1, c1 }, { a: 2, b1: 2, c1: 2 });
  t.ok(Math.max(a1, a2, a3) === 1, "tasks also spread within a zone");
});

t.test("a constraint that no longer holds moves the task, start-first", async (t) => {
  const cluster = new FakeCluster([]);
  cluster.join("n1", { disk: "ssd" });
  cluster.join("n2", { disk: "ssd" });
  const constraint = { key: "node.labels.disk", operator: "==" as const, value: "ssd" };
  cluster.put({ mode: replicas(2), placement: { constraints: [constraint] } });
  cluster.run(2_000);
  t.strictSame(cluster.perNode(), { n1: 1, n2: 1 });
  cluster.join("n1", { disk: "hdd" });
  cluster.run(8_000, () => t.equal(cluster.serving().length >= 2, true));
  t.strictSame(cluster.perNode(), { n2: 2 });
});

t.test("a task follows its volume", async (t) => {
  const withVolume = template({
    mounts: [{ kind: "volume", source: "shop_data", target: "/data", readOnly: false }],
  });
  const update = { order: "stop-first" as const };

  t.test("and stays pending while the node with the data is down", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.put({ mode: replicas(1), template: withVolume });
    cluster.run(2_000);
    const [dataNode] = Object.keys(cluster.perNode());
    cluster.setMember(dataNode ?? "", "failed");
    cluster.run(20_000);
    t.strictSame(cluster.perNode(), { [dataNode ?? ""]: 1 }, "it runs nowhere else");
    t.match(pendingText(cluster), `the data of volume shop_data is on ${dataNode} (failed)`);
    cluster.setMember(dataNode ?? "", "alive");
    cluster.run(2_000);
    t.equal(cluster.serving().length, 1);
    t.equal(pendingText(cluster), "");
  });

  t.test("through an update, and after it was removed and submitted again", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    cluster.put({ mode: replicas(1), template: withVolume });
    cluster.run(2_000);
    const before = cluster.perNode();
    const base = cluster.state.services.get(web)?.spec.update;
    if (base === undefined) throw new Error("no service");
    const next = { ...withVolume, image: "web:2" };
    cluster.put({ mode: replicas(1), template: next, update: { ...base, ...update } });
    cluster.run(20_000);
    t.strictSame(cluster.perNode(), before);
    cluster.submit({ kind: "remove_services", services: [web] });
    cluster.run(5_000);
    // The other nodes are now the emptier ones.
    cluster.put({ name: "filler", mode: replicas(1) });
    cluster.run(2_000);
    cluster.put({ mode: replicas(1), template: withVolume });
    cluster.run(2_000);
    t.strictSame(cluster.perNode(), before);
  });

  t.test("together with other services that mount it, slot by slot", async (t) => {
    const cluster = new FakeCluster(["n1", "n2", "n3"]);
    const placement = { constraints: [], maxReplicasPerNode: 1 };
    cluster.put({ mode: replicas(3), template: withVolume, placement });
    cluster.run(2_000);
    t.strictSame(cluster.perNode(), { n1: 1, n2: 1, n3: 1 });
    cluster.put({ name: "backup", mode: replicas(1), template: withVolume });
    cluster.run(2_000);
    const [first] = cluster.running();
    const [backup] = cluster.running(serviceKey("shop", "backup"));
    t.equal(backup?.nodeId, first?.nodeId);
  });

  t.test("until the data of a removed node is reset", async (t) => {
    const cluster = new FakeCluster(["n1", "n2"]);
    cluster.put({ mode: replicas(1), template: withVolume });
    cluster.run(2_000);
    const [dataNode = ""] = Object.keys(cluster.perNode());
    cluster.setMember(dataNode, "failed");
    cluster.submit({ kind: "remove_node", nodeId: nodeId(dataNode) });
    cluster.run(3_000);
    t.equal(cluster.serving().length, 0);
    cluster.submit({ kind: "reset_storage", name: "shop_data", nodes: [nodeId(dataNode)] });
    cluster.run(3_000);
    t.equal(cluster.serving().length, 1);
  });
});
