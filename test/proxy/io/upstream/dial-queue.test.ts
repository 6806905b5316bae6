import type { RequestListener, ServerResponse } from "node:http";
import type { ServerHttp2Stream } from "node:http2";
import { connect, type Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import t, { type Test } from "tap";
import type { Endpoint } from "../../../../src/proxy/index.ts";
import {
  congestedDialMs,
  dialsPerUse,
  initialDials,
  slowOpenMs,
} from "../../../../src/proxy/io/limits.ts";
import { EndpointDialQueue } from "../../../../src/proxy/io/upstream/dial-queue.ts";
import {
  freePort,
  local,
  published,
  remote,
  sendRequest,
  startBackend,
  startProxyHarness,
  startTcpServer,
  tunnelTarget,
  until,
} from "../../fixtures/harness.ts";
import { h2cRoute, http2Request, openSession, startH2cServer } from "../../fixtures/http2.ts";

const burst = 40;

/** Sends a burst of requests to a remote replica whose connections stall until they are let in. */
async function startBurst(t: Test, handler?: RequestListener) {
  const [here, there] = [await startProxyHarness(t, "n1"), await startProxyHarness(t, "n2")];
  const replica = await startBackend(t, "far", handler);
  await there.route({ local: [tunnelTarget("far", replica.port)] });
  const gate = { isOpen: false, waiting: [] as Socket[] };
  const letIn = (socket: Socket) => {
    const onward = connect(there.configuration.edgePort, "127.0.0.1");
    socket.pipe(onward.on("error", () => undefined)).pipe(socket);
  };
  const serve = (socket: Socket) => (gate.isOpen ? letIn(socket) : gate.waiting.push(socket));
  const far = remote("far", "n2", await startTcpServer(t, serve));
  const near = local("near", (await startBackend(t, "near")).port);
  const port = await freePort();
  const route = (...endpoints: Endpoint[]) =>
    here.route({ publishedPorts: [published(port, endpoints, "http")] });
  await route(far);
  const responses: string[] = [];
  const requests = Array.from({ length: burst }, async () => {
    responses.push(`${(await sendRequest(port, { method: "POST", body: "x" })).body}`);
  });
  const untilRequests = (count: number) =>
    until(() => here.engine.stats().requests === count, "all requests have arrived");
  await untilRequests(burst);
  await until(() => gate.waiting.length >= initialDials, "the first dials arrive");
  const open = async () => {
    gate.isOpen = true;
    for (const socket of gate.waiting.splice(0)) letIn(socket);
    await Promise.all(requests);
  };
  return { here, port, replica, gate, letIn, far, near, route, responses, untilRequests, open };
}

t.test("queued requests reuse the first connection to a slow node", async (t) => {
  const { replica, gate, letIn, responses, open } = await startBurst(t);
  t.equal(gate.waiting.length, initialDials);
  gate.waiting.splice(0, 1).map(letIn);
  await until(() => responses.length + gate.waiting.length === burst, "the others are answered");
  t.ok(responses.length >= burst - 2 * initialDials);
  t.equal(replica.seen.connections, 1);
  await open();
  t.strictSame(responses, Array(burst).fill("far"));
});

t.test("long-lived requests each get a connection", async (t) => {
  const begun: ServerResponse[] = [];
  const { responses, open } = await startBurst(t, (_request, response) => {
    if (begun.push(response) === burst) for (const each of begun) each.end("together");
  });
  await open();
  t.strictSame(responses, Array(burst).fill("together"));
});

for (const event of ["leaves the table", "refuses one of them"]) {
  t.test(`queued requests fail over when their replica ${event}`, async (t) => {
    const { here, gate, far, near, route, responses, open } = await startBurst(t);
    const refusals = event === "leaves the table" ? 0 : 1;
    await route(near, ...(refusals === 0 ? [] : [far]));
    for (const socket of gate.waiting.splice(0, refusals)) socket.destroy();
    const others = burst - initialDials + refusals;
    await until(() => responses.length >= others, "the others are answered");
    t.strictSame(responses, Array(others).fill("near"));
    t.equal(here.engine.stats().retries, refusals, "queued requests do not dial it");
    await open();
  });
}

t.test("a queued request is dropped if its client disconnects", async (t) => {
  const { here, port, replica, untilRequests, open } = await startBurst(t);
  const client = connect(port, "127.0.0.1");
  client.write("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n");
  await untilRequests(burst + 1);
  client.resetAndDestroy();
  await until(() => here.engine.stats().connections === burst, "the proxy notices the disconnect");
  await open();
  await sendRequest(port);
  t.equal(replica.seen.requests, burst + 1);
});

t.test("a burst of requests opens one connection to an h2c replica", async (t) => {
  const harness = await startProxyHarness(t);
  const replica = await startH2cServer(t, (stream) => stream.end("shared"));
  let connections = 0;
  const gate = await startTcpServer(t, (socket) => {
    connections += 1;
    socket.pipe(connect(replica, "127.0.0.1").on("error", () => undefined)).pipe(socket);
  });
  await harness.route({ hostRoutes: [h2cRoute(local("near", gate))] });
  const session = await openSession(t, harness.configuration.httpPort, "http");
  const fromMs = performance.now();
  const responses = await Promise.all(Array.from({ length: burst }, () => http2Request(session)));
  t.strictSame(new Set(responses.map(({ body }) => body)), new Set(["shared"]));
  // Allow one more for each stall of this host, which makes the replica look silent.
  t.ok(connections <= 1 + (performance.now() - fromMs) / slowOpenMs, `${connections} connections`);
});

for (const where of ["this", "another"]) {
  t.test(
    `an h2c replica on ${where} node with a limit of two streams serves all requests`,
    { timeout: 60_000 },
    async (t) => {
      const [here, there] = [await startProxyHarness(t, "n1"), await startProxyHarness(t, "n2")];
      const begun: ServerHttp2Stream[] = [];
      const serve = (stream: ServerHttp2Stream) => {
        if (begun.push(stream.resume()) === burst) for (const each of begun) each.end("together");
      };
      const port = await startH2cServer(t, serve, { maxConcurrentStreams: 2 });
      await there.route({ local: [tunnelTarget("one", port)] });
      const endpoint =
        where === "this" ? local("one", port) : remote("one", "n2", there.configuration.edgePort);
      await here.route({ hostRoutes: [h2cRoute(endpoint)] });
      const session = await openSession(t, here.configuration.httpPort, "http");
      const responses = await Promise.all(
        Array.from({ length: burst }, () => http2Request(session, {}, "x")),
      );
      t.strictSame(new Set(responses.map(({ body }) => body)), new Set(["together"]));
    },
  );
}

/** Returns the dial concurrency to a busy replica after dials with the given durations. */
async function dialsAfter(...timesMs: readonly number[]): Promise<number> {
  let nowMs = 0;
  const queue = new EndpointDialQueue({
    uses: () => burst,
    nowMs: () => nowMs,
    onWaiting: () => undefined,
  });
  const ends: (() => void)[] = [];
  const enter = () =>
    queue.add({
      canShare: false,
      tryIdle: () => false,
      connect: () => new Promise((resolve) => ends.push(resolve)),
      failOver: () => undefined,
    });
  for (const tookMs of timesMs) {
    enter();
    nowMs += tookMs;
    ends.pop()?.();
    await nextTurn();
  }
  Array.from({ length: burst }, enter);
  return ends.length;
}

t.test("dial concurrency drops while dials are slow", async (t) => {
  const [slowMs, many] = [congestedDialMs + 1, initialDials + burst * dialsPerUse];
  t.equal(await dialsAfter(5, congestedDialMs), many);
  t.equal(await dialsAfter(5, slowMs), initialDials);
  t.equal(await dialsAfter(5, slowMs, 5), many, "it recovers after a fast dial");
  t.equal(await dialsAfter(slowMs, slowMs), many, "constant high latency does not reduce it");
});
