import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { createServer } from "node:net";
import t, { type Test } from "tap";
import { seededRandom, silentLogger, taskId } from "../../../src/lib/index.ts";
import { summarizeTraffic, sumTraffic } from "../../../src/lib/stats/index.ts";
import type { RoutePlan } from "../../../src/proxy/index.ts";
import { WorkerPool } from "../../../src/proxy/io/workers/worker-pool.ts";
import {
  assertPortTaken,
  configuration,
  freePort,
  local,
  plan,
  published,
  sendRequest,
  startBackend,
  until,
  web,
} from "../fixtures/harness.ts";
import { hostRoute, keys, tlsHandshake } from "../fixtures/tls-harness.ts";

/** The chance that this many connections all reach the same of two workers is 2^-39. */
const burst = 40;
const many = <T>(one: () => Promise<T>) => Promise.all(Array.from({ length: burst }, one));

const started = Promise.withResolvers<unknown>();
const pool = new WorkerPool({
  random: seededRandom(1),
  isDaemonAttached: () => true,
  logger: { ...silentLogger, info: started.resolve, error: started.reject },
});
t.teardown(() => pool[Symbol.asyncDispose]());
const { engine } = pool;
const httpsPort = await freePort();
const settings = await configuration("n1", { httpsPort, workers: { count: 2, isOnDemand: false } });
const route = (routes: Partial<RoutePlan>) =>
  engine.apply({ ...plan(routes), version: engine.tableVersion + 1 });
const get = () => sendRequest(settings.httpPort, { host: "a.test" });
await pool.configure(settings);
await pool.setKeys(keys);
await route({});
engine.sweep();
await started.promise;
const quick = local("quick", (await startBackend(t, "quick")).port);

/** Holds a burst of requests at replica `slow`, and returns a function that finishes them. */
async function keepBusy(t: Test) {
  const open: ServerResponse[] = [];
  const { port } = await startBackend(t, "slow", (_request, response) => open.push(response));
  await route({
    hostRoutes: [hostRoute("a.test", local("slow", port))],
    metered: [{ service: web }],
  });
  const responses = many(get);
  await until(() => open.length === burst, "all requests have arrived");
  return async () => {
    for (const response of open) response.end("slow");
    return new Set((await responses).map(({ body }) => String(body)));
  };
}

t.test("the pool sums usage and load over its workers, and sends tables to all", async (t) => {
  const slow = taskId("slow");
  const finish = await keepBusy(t);
  t.ok(engine.inUse(slow) > 0 && engine.inUse(slow) < burst, "each worker has some requests");
  t.has(await pool.stats(), { connections: burst, requests: burst });
  await pool.demand();
  t.equal(Math.round((await pool.demand())[web]?.concurrency ?? 0), burst);
  await route({ hostRoutes: [hostRoute("a.test", quick)] });
  await many(get);
  t.strictSame(await pool.inUse([slow]), { slow: burst });
  await finish();
  t.strictSame(await pool.inUse([slow]), { slow: 0 });
  await t.resolves(
    many(async () => (await tlsHandshake(httpsPort)).destroy()),
    "all workers have the keys",
  );
});

t.test("the pool collects route metrics from all workers exactly once", async (t) => {
  await route({ hostRoutes: [hostRoute("a.test", quick)] });
  await pool.traffic();
  await many(get);
  const { routes } = await pool.traffic();
  t.equal(routes.length, 2, "each worker has some requests");
  t.equal(summarizeTraffic(sumTraffic(routes.map(({ row }) => row))).requestsPerSecond, burst);
  t.strictSame((await pool.traffic()).routes, []);
});

t.test("the pool reads the access logs of all workers", async (t) => {
  await route({ hostRoutes: [{ ...hostRoute("a.test", quick), options: { logsAccess: true } }] });
  await many(get);
  const ranges = await pool.selectAccessLogs({ services: [web] });
  const read = () => Promise.all(ranges.map((range) => pool.readAccessLog(range)));
  t.equal(ranges.filter(({ end }) => end > 0).length, 2, "each worker has some requests");
  t.equal((await read()).flatMap(({ lines }) => lines).length, burst);
  await route({});
  t.strictSame(
    await read(),
    ranges.map(({ end }) => ({ dropped: end, lines: [] })),
  );
});

t.test("a rate limit is shared across workers and separate per route", async (t) => {
  const options = { rateLimit: { requests: 1, perMs: 3_600_000, burst: 5 } };
  const hosts = ["a.test", "b.test"];
  await route({ hostRoutes: hosts.map((host) => ({ ...hostRoute(host, quick), options })) });
  for (const host of hosts) {
    const responses = await many(() => sendRequest(settings.httpPort, { host }));
    t.equal(responses.filter(({ status }) => status === 200).length, 5);
  }
});

t.test("the pool reports held traffic from any worker", async (t) => {
  const metered = [{ service: web, holdMs: 60_000 }];
  for (let i = 0; i < 12; i += 1) {
    await route({ hostRoutes: [hostRoute("a.test")], metered });
    const response = get();
    t.strictSame(await pool.pollHeldServices([web]), [web]);
    await route({ hostRoutes: [hostRoute("a.test", quick)], metered });
    t.has(await response, { status: 200 });
  }
});

t.test(
  "workers never share a port with another program, and rebind and release it together",
  async (t) => {
    const port = await freePort();
    const other = createServer().listen({ host: "127.0.0.1", port, reusePort: true });
    await once(other, "listening");
    await route({ publishedPorts: [published(port, [quick])] });
    assertPortTaken(t, engine.problems, port);
    other.close();
    for (const protocol of ["http", "tcp"] as const) {
      await route({ publishedPorts: [published(port, [quick], protocol)] });
      t.strictSame(engine.problems, []);
      await many(() => sendRequest(port));
    }
    await route({});
    await t.rejects(sendRequest(port), { code: "ECONNREFUSED" });
  },
);

t.test("close releases the ports of all workers and finishes in-flight requests", async (t) => {
  const finish = await keepBusy(t);
  await pool.close({ isReplaced: false });
  await t.rejects(get(), { code: "ECONNREFUSED" });
  t.strictSame(await finish(), new Set(["slow"]));
});
