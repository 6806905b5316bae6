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
import { DialQueue } from "../../../../src/proxy/io/upstream/dial-queue.ts";
import { askOver, h2cRoute, openSession, startH2cServer } from "../../fixtures/http2.ts";
import {
  ask,
  freePort,
  lend,
  local,
  published,
  remote,
  startBackend,
  startRig,
  startTcpServer,
  until,
} from "../../fixtures/rig.ts";

const crowd = 40;

/** Sends a burst of requests to a remote replica whose connections stall until they are let in. */
async function startCrowd(t: Test, handler?: RequestListener) {
  const [here, there] = [await startRig(t, "n1"), await startRig(t, "n2")];
  const replica = await startBackend(t, "far", handler);
  await there.route({ local: [lend("far", replica.port)] });
  const door = { isOpen: false, waiting: [] as Socket[] };
  const letIn = (socket: Socket) => {
    const onward = connect(there.configuration.edgePort, "127.0.0.1");
    socket.pipe(onward.on("error", () => undefined)).pipe(socket);
  };
  const serve = (socket: Socket) => (door.isOpen ? letIn(socket) : door.waiting.push(socket));
  const far = remote("far", "n2", await startTcpServer(t, serve));
  const near = local("near", (await startBackend(t, "near")).port);
  const port = await freePort();
  const route = (...endpoints: Endpoint[]) =>
    here.route({ publishedPorts: [published(port, endpoints, "http")] });
  await route(far);
  const answers: string[] = [];
  const asking = Array.from({ length: crowd }, async () => {
    answers.push(`${(await ask(port, { method: "POST", body: "x" })).body}`);
  });
  const haveAsked = (count: number) =>
    until(() => here.engine.stats().requests === count, "all requests have arrived");
  await haveAsked(crowd);
  await until(() => door.waiting.length >= initialDials, "the first dials arrive");
  const open = async () => {
    door.isOpen = true;
    for (const socket of door.waiting.splice(0)) letIn(socket);
    await Promise.all(asking);
  };
  return { here, port, replica, door, letIn, far, near, route, answers, haveAsked, open };
}

t.test("queued requests reuse the first connection to a slow node", async (t) => {
  const { replica, door, letIn, answers, open } = await startCrowd(t);
  t.equal(door.waiting.length, initialDials);
  door.waiting.splice(0, 1).map(letIn);
  await until(() => answers.length + door.waiting.length === crowd, "the others are answered");
  t.ok(answers.length >= crowd - 2 * initialDials);
  t.equal(replica.seen.connections, 1);
  await open();
  t.strictSame(answers, Array(crowd).fill("far"));
});

t.test("long-lived requests each get a connection", async (t) => {
  const begun: ServerResponse[] = [];
  const { answers, open } = await startCrowd(t, (_request, response) => {
    if (begun.push(response) === crowd) for (const each of begun) each.end("together");
  });
  await open();
  t.strictSame(answers, Array(crowd).fill("together"));
});

for (const fate of ["leaves the table", "refuses one of them"]) {
  t.test(`queued requests fail over when their replica ${fate}`, async (t) => {
    const { here, door, far, near, route, answers, open } = await startCrowd(t);
    const refusals = fate === "leaves the table" ? 0 : 1;
    await route(near, ...(refusals === 0 ? [] : [far]));
    for (const socket of door.waiting.splice(0, refusals)) socket.destroy();
    const others = crowd - initialDials + refusals;
    await until(() => answers.length >= others, "the others are answered");
    t.strictSame(answers, Array(others).fill("near"));
    t.equal(here.engine.stats().retries, refusals, "queued requests do not dial it");
    await open();
  });
}

t.test("a queued request is dropped if its client disconnects", async (t) => {
  const { here, port, replica, haveAsked, open } = await startCrowd(t);
  const client = connect(port, "127.0.0.1");
  client.write("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n");
  await haveAsked(crowd + 1);
  client.resetAndDestroy();
  await until(() => here.engine.stats().connections === crowd, "the proxy notices the disconnect");
  await open();
  await ask(port);
  t.equal(replica.seen.requests, crowd + 1);
});

t.test("a burst of requests opens one connection to an h2c replica", async (t) => {
  const rig = await startRig(t);
  const replica = await startH2cServer(t, (stream) => stream.end("shared"));
  let connections = 0;
  const door = await startTcpServer(t, (socket) => {
    connections += 1;
    socket.pipe(connect(replica, "127.0.0.1").on("error", () => undefined)).pipe(socket);
  });
  await rig.route({ hostRoutes: [h2cRoute(local("near", door))] });
  const session = await openSession(t, rig.configuration.httpPort, "http");
  const fromMs = performance.now();
  const answers = await Promise.all(Array.from({ length: crowd }, () => askOver(session)));
  t.strictSame(new Set(answers.map(({ body }) => body)), new Set(["shared"]));
  // Allow one more for each stall of this host, which makes the replica look silent.
  t.ok(connections <= 1 + (performance.now() - fromMs) / slowOpenMs, `${connections} connections`);
});

for (const where of ["this", "another"]) {
  t.test(
    `an h2c replica on ${where} node with a limit of two streams serves all requests`,
    { timeout: 60_000 },
    async (t) => {
      const [here, there] = [await startRig(t, "n1"), await startRig(t, "n2")];
      const begun: ServerHttp2Stream[] = [];
      const serve = (stream: ServerHttp2Stream) => {
        if (begun.push(stream.resume()) === crowd) for (const each of begun) each.end("together");
      };
      const port = await startH2cServer(t, serve, { maxConcurrentStreams: 2 });
      await there.route({ local: [lend("one", port)] });
      const endpoint =
        where === "this" ? local("one", port) : remote("one", "n2", there.configuration.edgePort);
      await here.route({ hostRoutes: [h2cRoute(endpoint)] });
      const session = await openSession(t, here.configuration.httpPort, "http");
      const answers = await Promise.all(
        Array.from({ length: crowd }, () => askOver(session, {}, "x")),
      );
      t.strictSame(new Set(answers.map(({ body }) => body)), new Set(["together"]));
    },
  );
}

/** Returns the dial concurrency to a busy replica after dials with the given durations. */
async function dialsAfter(...timesMs: readonly number[]): Promise<number> {
  let nowMs = 0;
  const queue = new DialQueue({
    uses: () => crowd,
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
  Array.from({ length: crowd }, enter);
  return ends.length;
}

t.test("dial concurrency drops while dials are slow", async (t) => {
  const [slowMs, many] = [congestedDialMs + 1, initialDials + crowd * dialsPerUse];
  t.equal(await dialsAfter(5, congestedDialMs), many);
  t.equal(await dialsAfter(5, slowMs), initialDials);
  t.equal(await dialsAfter(5, slowMs, 5), many, "it recovers after a fast dial");
  t.equal(await dialsAfter(slowMs, slowMs), many, "constant high latency does not reduce it");
});
