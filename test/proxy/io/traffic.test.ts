import { once } from "node:events";
import type { RequestListener } from "node:http";
import { connect } from "node:net";
import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import {
  summarizeTraffic,
  sumTraffic,
  tickAt,
  ticksBetween,
  trafficOffsets,
} from "../../../src/lib/stats/index.ts";
import { listHttpRouteNames } from "../../../src/proxy/index.ts";
import { web } from "../../compose/parse.ts";
import {
  freePort,
  local,
  type ProxyHarness,
  published,
  remote,
  sendRequest,
  startBackend,
  startProxyHarness,
  tunnelTarget,
  until,
} from "../fixtures/harness.ts";
import { h2cRoute, http2Request, openSession, startH2cServer } from "../fixtures/http2.ts";
import { startMiddlewareHarness } from "../fixtures/middleware-harness.ts";
import { hostRoute, startTlsHarness } from "../fixtures/tls-harness.ts";

/**
 * Takes the non-zero counts by service and route: status classes, truncated and timed responses.
 */
function takeCounts({ engine }: Pick<ProxyHarness, "engine">) {
  const entries = engine.takeTraffic().map(({ service, name, row }) => {
    const counts = {
      ...Object.fromEntries([1, 2, 3, 4, 5].map((digit) => [`${digit}xx`, row[digit - 1]])),
      broken: row[trafficOffsets.aborted],
      timed: row.slice(trafficOffsets.buckets).reduce((a, b) => a + b),
    };
    const nonZero = Object.entries(counts).filter(([, count]) => count !== 0);
    return [`${service} ${name}`, Object.fromEntries(nonZero)];
  });
  return Object.fromEntries(entries);
}

const byPath: RequestListener = ({ url = "", socket }, response) => {
  if (url === "/drop") socket.destroy();
  else if (url === "/half") response.write("half", () => socket.destroy());
  else if (url !== "/hang") response.writeHead(Number(url.slice(1)) || 200).end();
};

t.test("each route counts HTTP/1 and HTTP/2 requests by status class", async (t) => {
  const replica = local("a", (await startBackend(t, "a", byPath)).port);
  const api = { ...hostRoute("a.test", replica), path: "/api" };
  const harness = await startTlsHarness(t, [hostRoute("a.test", replica), api]);
  const session = await openSession(t, harness.port);
  for (const path of ["/200", "/304", "/404", "/500", "/api"]) {
    await sendRequest(harness.configuration.httpPort, { host: "a.test", path });
    await http2Request(session, { ":path": path });
  }
  await sendRequest(harness.configuration.httpPort, { host: "nobody.test" });
  t.strictSame(takeCounts(harness), {
    "shop/web a.test/": { "2xx": 2, "3xx": 2, "4xx": 2, "5xx": 2, timed: 8 },
    "shop/web a.test/api": { "2xx": 2, timed: 2 },
  });
  t.strictSame(takeCounts(harness), {}, "taking the counts resets them");
});

t.test("requests to an h2c replica are counted", async (t) => {
  const port = await startH2cServer(t, (stream) =>
    stream.respond({ ":status": 503 }, { endStream: true }),
  );
  const harness = await startTlsHarness(t, [h2cRoute(local("a", port))]);
  await http2Request(await openSession(t, harness.port));
  t.strictSame(takeCounts(harness), { "shop/web a.test/": { "5xx": 1, timed: 1 } });
});

t.test("a cross-node request is counted once, on the entry node", async (t) => {
  const { port } = await startBackend(t, "far");
  const [near, far] = await Promise.all([startProxyHarness(t, "n1"), startProxyHarness(t, "n2")]);
  await far.route({
    hostRoutes: [hostRoute("a.test", local("a", port))],
    local: [tunnelTarget("a", port)],
  });
  const there = remote("a", "n2", far.configuration.edgePort);
  await near.route({ hostRoutes: [hostRoute("a.test", there)] });
  t.equal(`${(await sendRequest(near.configuration.httpPort, { host: "a.test" })).body}`, "far");
  t.strictSame(
    [takeCounts(near), takeCounts(far)],
    [{ "shop/web a.test/": { "2xx": 1, timed: 1 } }, {}],
  );
});

t.test("a failed request is counted once, with the status that the client got", async (t) => {
  const harness = await startMiddlewareHarness(t, [{ timeout: "1s" }], { handler: byPath });
  const takeRouteCounts = () => takeCounts(harness)["shop/web a.test/"];
  t.equal((await harness.get("/drop")).status, 502);
  t.strictSame(takeRouteCounts(), { "5xx": 1, timed: 1 }, "retries are not counted");
  await t.rejects(harness.get("/half"));
  t.strictSame(takeRouteCounts(), { "2xx": 1, broken: 1, timed: 1 });

  t.equal((await harness.get("/hang")).status, 504);
  const late = summarizeTraffic(sumTraffic(harness.engine.takeTraffic().map(({ row }) => row)));
  t.match(late, { requestsPerSecond: 1, failuresPerSecond: 1 });
  t.ok((late.p50Ms ?? 0) >= 700, `the latency includes the wait: ${late.p50Ms} ms`);

  await harness.change([{}]);
  const requestsBefore = harness.replica.seen.requests;
  const client = connect(harness.httpPort, "127.0.0.1");
  client.write("GET /hang HTTP/1.1\r\nHost: a.test\r\n\r\n");
  await until(() => harness.replica.seen.requests > requestsBefore, "the replica has the request");
  await once(client.resetAndDestroy(), "close");
  await until(() => harness.engine.stats().connections === 0, "the proxy notices the disconnect");
  t.strictSame(
    takeRouteCounts(),
    { "4xx": 1, timed: 1 },
    "a client disconnect is not a server error",
  );
});

t.test("local responses are counted but not timed", async (t) => {
  const harness = await startMiddlewareHarness(t, [{ rate_limit: "1/h" }]);
  t.strictSame([(await harness.get("/")).status, (await harness.get("/")).status], [200, 429]);
  await harness.route({ hostRoutes: [hostRoute("a.test")] });
  t.equal((await harness.get("/")).status, 503);
  t.strictSame(takeCounts(harness), {
    "shop/web a.test/": { "2xx": 1, "4xx": 1, "5xx": 1, timed: 1 },
  });
});

t.test("a published port's counts do not carry over to its next service", async (t) => {
  const harness = await startProxyHarness(t);
  const route = published(await freePort(), [local("a", (await startBackend(t, "a")).port)]);
  await harness.route({ publishedPorts: [route] });
  await sendRequest(route.port);
  t.strictSame(takeCounts(harness), { [`shop/web :${route.port}`]: { "2xx": 1, timed: 1 } });
  await sendRequest(route.port);
  const backend = { ...route.backend, service: serviceKey("shop", "api") };
  await harness.route({ publishedPorts: [{ ...route, backend }] });
  t.strictSame(takeCounts(harness), {});
});

t.test("listHttpRouteNames lists only routes on which HTTP is parsed", async (t) => {
  const ports = [
    "8080:80",
    "10.0.0.1:8081:80",
    "127.0.0.1:8082:80",
    "53:53/udp",
    { published: 5432, target: 5432, app_protocol: "tcp" },
  ];
  const spec = web(`ports: ${JSON.stringify(ports)}\nx-ingress: [{host: a.test, port: 80}]`);
  t.strictSame(listHttpRouteNames(spec.ingress, spec.ports).toSorted(), [
    "10.0.0.1:8081",
    ":8080",
    "a.test/",
  ]);
});

t.test("traceparent and X-Request-Id pass through the proxy", async (t) => {
  const trace = {
    traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
    tracestate: "shop=1",
    "x-request-id": "order-17",
  };
  const handler: RequestListener = ({ headers }, response) =>
    response.setHeader("X-Request-Id", headers["x-request-id"] ?? "").end(JSON.stringify(headers));
  for (const middleware of [{}, { timeout: "1m" }]) {
    const harness = await startMiddlewareHarness(t, [middleware], { handler });
    const first = await harness.get("/", { headers: trace });
    const second = await http2Request(await openSession(t, harness.port), trace);
    for (const { headers, body } of [first, second]) {
      t.has(JSON.parse(`${body}`), trace);
      t.equal(headers["x-request-id"], "order-17");
    }
  }
});

t.test("ticksBetween handles counter wraparound", async (t) => {
  for (const startMs of [0, 2 ** 24 - 1, 2 ** 25 - 1, 400 * 86_400_000])
    t.equal(ticksBetween(tickAt(startMs), tickAt(startMs + 12.5)), tickAt(12.5));
});
