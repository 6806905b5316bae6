import { once } from "node:events";
import { connect } from "node:net";
import t, { type Test } from "tap";
import { randomBelow, seededRandom, serviceKey } from "../../../src/lib/index.ts";
import type { Endpoint } from "../../../src/proxy/index.ts";
import { heldPerServiceMax, releaseDialsMax } from "../../../src/proxy/io/limits.ts";
import { ServiceDemand } from "../../../src/proxy/io/upstream/service-demand.ts";
import {
  backend,
  exchangeRaw,
  freePort,
  local,
  published,
  sendRequest,
  startBackend,
  startProxyHarness,
  startTcpServer,
  until,
  web,
} from "../../proxy/fixtures/harness.ts";

async function startSleepingService(t: Test, appProtocol: "auto" | "tcp" = "auto") {
  const fixture = await startProxyHarness(t);
  const port = await freePort();
  const route = (endpoints: readonly Endpoint[], metered = [{ service: web, holdMs: 55_000 }]) =>
    fixture.route({
      publishedPorts: [published(port, endpoints, appProtocol)],
      hostRoutes: [{ host: "a.example", path: "/", backend: backend(...endpoints) }],
      metered,
    });
  await route([]);
  const { demands } = fixture.engine;
  const held = (count: number) => until(() => demands.of(web)?.held === count, `${count} are held`);
  return {
    port,
    httpPort: fixture.configuration.httpPort,
    route,
    demands,
    held,
    engine: fixture.engine,
  };
}

const startEcho = (t: Test) =>
  startBackend(t, "echo", (request, response) => request.pipe(response));

t.test("the proxy holds requests with their bodies, and notifies the daemon", async (t) => {
  const { port, httpPort, route, demands, held } = await startSleepingService(t);
  const requested = demands.pollHeldServices([web]);
  const bodies = Array.from({ length: 20 }, (_, i) => `${i} `.repeat(i ** 4));
  const responses = bodies.map((body, i) =>
    sendRequest(i % 2 ? port : httpPort, { method: "POST", body }),
  );
  t.strictSame(await requested, [web]);
  await held(bodies.length);
  t.strictSame(demands.take(), { [web]: { concurrency: 0, isUsed: true } });
  await route([local("t1", (await startEcho(t)).port)]);
  t.ok((await Promise.all(responses)).every(({ body }, i) => String(body) === bodies[i]));
  t.ok(demands.take()[web]?.concurrency, "they count as load");
  await until(
    () => demands.take()[web]?.isUsed === false,
    "idle keep-alive connections do not count as use",
  );
});

for (const appProtocol of ["tcp", "auto"] as const) {
  t.test(`a silent connection waits for the server's greeting (${appProtocol})`, async (t) => {
    const { port, route, held } = await startSleepingService(t, appProtocol);
    const greeting = exchangeRaw(port, "");
    await held(1);
    await route([local("t1", await startTcpServer(t, (socket) => socket.end("220 hello")))]);
    t.equal(await greeting, "220 hello");
  });
}

t.test("a client that connects first and sends its request later is held only once", async (t) => {
  const { port, route, demands, held, engine } = await startSleepingService(t);
  const echo = await startEcho(t);
  const socket = connect(port, "127.0.0.1");
  t.teardown(() => socket.destroy());
  await held(1);
  socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  await until(() => engine.stats().requests > 0, "the request has arrived");
  demands.sweep();
  t.equal(demands.of(web)?.held, 1);
  await Promise.all([once(socket, "data"), route([local("t1", echo.port)])]);
  t.equal(echo.seen.connections, 1);
});

t.test("no request is lost, whenever the service scales to zero", async (t) => {
  const { port, route } = await startSleepingService(t);
  const echo = await startEcho(t);
  const random = seededRandom(7);
  const responses = [];
  for (let round = 0; round <= 80; round += 1) {
    responses.push(sendRequest(port, { method: "POST", body: "once" }));
    for (let turn = randomBelow(random, 6); turn > 0; turn -= 1) await new Promise(setImmediate);
    await route(round % 2 ? [] : [local(`t${round}`, echo.port)]);
  }
  t.ok((await Promise.all(responses)).every(({ status }) => status === 200));
  t.equal(echo.seen.requests, responses.length);
});

t.test("a held request gets 503 when its service is stopped", async (t) => {
  const { port, route, held } = await startSleepingService(t);
  const response = sendRequest(port);
  await held(1);
  await route([], []);
  t.equal((await response).status, 503);
});

t.test("a sleeping service keeps its share of a weighted route", async (t) => {
  const fixture = await startProxyHarness(t);
  const other = {
    ...backend(local("t1", (await startEcho(t)).port)),
    service: serviceKey("shop", "other"),
  };
  await fixture.route({
    hostRoutes: [other, backend()].map((each) => ({
      host: "a.example",
      path: "/",
      options: { weight: 1 },
      backend: each,
    })),
    metered: [{ service: web, holdMs: 55_000, isAsleep: true }],
  });
  const responses = Array.from({ length: 6 }, () => sendRequest(fixture.configuration.httpPort));
  t.strictSame(await fixture.engine.demands.pollHeldServices([web]), [web]);
  fixture.engine.demands.close();
  await Promise.all(responses);
});

t.test("held requests are limited in number and time", async (t) => {
  let nowMs = 0;
  const demand = new ServiceDemand({ nowMs: () => nowMs, onHeld: () => undefined });
  demand.holdMs = 5_000;
  const reach = () =>
    demand.runWhenReady(
      () => false,
      async () => "found",
    );
  const held = Array.from({ length: heldPerServiceMax }, reach);
  t.equal(await reach(), undefined);
  nowMs = 4_999;
  demand.review();
  t.equal(demand.held, heldPerServiceMax);
  nowMs = 5_000;
  demand.review();
  t.strictSame(new Set(await Promise.all(held)), new Set([undefined]));
});

t.test(
  "released requests connect with bounded concurrency, and the rest still time out",
  async (t) => {
    let nowMs = 0;
    const demand = new ServiceDemand({ nowMs: () => nowMs, onHeld: () => undefined });
    demand.holdMs = 5_000;
    const connected = Promise.withResolvers<string>();
    const held = Array.from({ length: 50 }, () =>
      demand.runWhenReady(
        () => nowMs > 0,
        () => connected.promise,
      ),
    );
    nowMs = 1;
    demand.review();
    demand.count(held.length);
    for (const _ of held) demand.count(-1);
    nowMs = 5_000;
    demand.review();
    connected.resolve("found");
    t.equal((await Promise.all(held)).filter(Boolean).length, releaseDialsMax);
  },
);

t.test("concurrency is a mean over time", async (t) => {
  let nowMs = 0;
  const demand = new ServiceDemand({ nowMs: () => nowMs, onHeld: () => undefined });
  demand.count(9);
  nowMs = 250;
  demand.count(-8);
  nowMs = 1_000;
  t.strictSame(demand.take(), { concurrency: 3, isUsed: true });
  nowMs = 2_000;
  t.strictSame(demand.take(), { concurrency: 1, isUsed: true });
});

t.test("a request counts as load while its replica is slow to accept it", async (t) => {
  let nowMs = 0;
  const demand = new ServiceDemand({ nowMs: () => nowMs, onHeld: () => undefined });
  const connect = async () => {
    nowMs = 500;
    return "found";
  };
  await demand.runWhenReady(() => true, connect);
  nowMs = 1_000;
  t.equal(demand.take().concurrency, 0.5);
});
