import t from "tap";
import { stepMs, tickAt } from "../../../src/lib/stats/index.ts";
import { hasWhole } from "../../match-whole.ts";
import { MetricsCluster } from "./metrics-cluster.ts";

function request(
  cluster: MetricsCluster,
  at: string,
  count: number,
  { status = 200, ms = 3 } = {},
) {
  for (let sent = 0; sent < count; sent += 1)
    cluster.node(at).histogram.observe(status, tickAt(ms));
}

t.test("service metrics sum all nodes, and can be filtered by node", async (t) => {
  const cluster = new MetricsCluster(t, { n1: 0, n2: 0 });
  await cluster.clock.advance(stepMs);
  cluster.run("a", "n1", { slot: 10, cpuMillis: 100 });
  cluster.run("b", "n2", { slot: 2, cpuMillis: 250 });
  request(cluster, "n1", 90);
  request(cluster, "n2", 10, { status: 502, ms: 400 });
  await cluster.clock.advance(stepMs);
  const traffic = { requestsPerSecond: 10, failuresPerSecond: 1, p50Ms: 3.06, p95Ms: 425 };
  const { rows } = await cluster.list({ of: "tasks,services,routes" });
  t.equal(rows.length, 5);
  hasWhole(t, rows, [
    { object: "task/shop/web.2", node: "n2", cpuMillis: 250, requestsPerSecond: null },
    { object: "task/shop/web.10", node: "n1", cpuMillis: 100 },
    { object: "service/blog/web", cpuMillis: null, requestsPerSecond: null },
    { object: "service/shop/web", cpuMillis: 350, memoryBytes: 1_650, ...traffic },
    { object: "route/shop.test/", services: ["web"], cpuMillis: null, ...traffic },
  ]);
  hasWhole(t, (await cluster.list({ of: "services", namespace: "shop", node: "n2" })).rows, [
    { object: "service/shop/web", cpuMillis: 250, requestsPerSecond: 1 },
  ]);
  await t.rejects(cluster.list({ of: "tasks", node: "n3" }), { code: "not_found" });
});

t.test("a service's history continues across task replacements", async (t) => {
  const cluster = new MetricsCluster(t, { n1: 0, n2: 0 });
  await cluster.clock.advance(stepMs);
  for (const [id, on, cpuMillis, status] of [
    ["old", "n1", 100, 200],
    ["bad", "n2", 900, 500],
    ["new", "n2", 200, 200],
  ] as const) {
    cluster.run(id, on, { cpuMillis });
    request(cluster, "n1", 20, { status });
    await cluster.clock.advance(stepMs);
  }
  const { series, from } = await cluster.history("service/shop/web");
  t.strictSame(series.cpuMillis, [null, null, 100, 900, 200]);
  t.strictSame(series.requestsPerSecond, [0, 0, 2, 2, 2]);
  t.strictSame(series.failuresPerSecond, [0, 0, 0, 2, 0]);
  t.equal(Date.parse(from) + 4 * stepMs, cluster.clock.now());
  t.strictSame((await cluster.history("task/shop/web.1")).series.cpuMillis, series.cpuMillis);
  t.strictSame((await cluster.history("route/shop.test")).series.p99Ms, series.p99Ms);
  t.strictSame((await cluster.history("service/blog/web")).series, {});
  t.strictSame((await cluster.history("route/shop.test/", "blog")).series, {});
});

t.test("clock skew causes no dip or peak, whenever the query runs", async (t) => {
  const cluster = new MetricsCluster(t, { n1: 0, n2: -3_000, n3: 86_400_000 + 4_900 });
  for (const [slot, on] of ["n1", "n2", "n3"].entries()) cluster.run(on, on, { slot });
  await cluster.clock.advance(6 * stepMs);
  for (let round = 0; round < 10; round += 1) {
    await cluster.clock.advance(7_000);
    const { cpuMillis = [] } = (await cluster.history("service/shop/web")).series;
    t.strictSame(new Set(cpuMillis.slice(3)), new Set([300]));
  }
});

t.test(
  "hung, outdated and uncounted nodes are listed, and the others still reported",
  async (t) => {
    const cluster = new MetricsCluster(t, { n1: 0, n2: 0, n3: 0, n4: 0 });
    cluster.run("a", "n2");
    cluster.node("n2").responds = "never";
    cluster.node("n3").responds = "unsupported";
    cluster.node("n4").isCounting = false;
    await cluster.clock.advance(2 * stepMs);
    const listing = cluster.list({ of: "tasks,nodes" });
    await cluster.clock.advance(2_500);
    const { rows, unreachable, uncounted } = await listing;
    t.strictSame([unreachable, uncounted], [["n2", "n3"], ["n4"]]);
    t.has(rows[0], { object: "task/shop/web.1", cpuMillis: null });
    t.strictSame(
      rows.slice(1).map((row) => row.requestsPerSecond),
      [0, null, null, null],
    );
  },
);

t.test(
  "concurrent queries share one request, and an abort does not affect the others",
  async (t) => {
    const cluster = new MetricsCluster(t, { n1: 0, n2: 0 });
    const leaving = new AbortController();
    const left = cluster.list({ of: "nodes" }, leaving.signal);
    const others = ["tasks", "services", "routes"].map((of) =>
      cluster.list({ of, namespace: "shop" }),
    );
    leaving.abort(new Error("gone"));
    await t.rejects(left, /gone/);
    for (const { unreachable } of await Promise.all(others)) t.strictSame(unreachable, []);
    t.equal(cluster.node("n2").requestCount, 1);
    await cluster.clock.advance(2_000);
    await cluster.list({ of: "nodes" });
    t.equal(cluster.node("n2").requestCount, 2);
  },
);

t.test("a scrape between two samples does not change the rates", async (t) => {
  const cluster = new MetricsCluster(t, { n1: 0 });
  const scrapeTotal = async () =>
    (await cluster.node("n1").traffic.totals({ signal: new AbortController().signal }))[0]?.row[1];
  await cluster.clock.advance(stepMs);
  request(cluster, "n1", 30);
  await cluster.clock.advance(4_000);
  t.equal(await scrapeTotal(), 30);
  request(cluster, "n1", 20);
  await cluster.clock.advance(6_000);
  t.equal((await cluster.list({ of: "routes" })).rows[0]?.requestsPerSecond, 5);
  t.equal(await scrapeTotal(), 50);
});

t.test(
  "a task that predates the daemon is not charged its lifetime usage in one step",
  async (t) => {
    const cluster = new MetricsCluster(t, { n1: 0 });
    cluster.run("a", "n1");
    const node = cluster.node("n1");
    node.running = node.running.map((each) => ({ ...each, sinceMs: -3_600_000 }));
    await cluster.clock.advance(2 * stepMs);
    t.strictSame((await cluster.history("task/shop/web.1")).series.cpuMillis, [null, 100, 100]);
  },
);
