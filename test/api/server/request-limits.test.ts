// The limits of tokens and pods, on real servers of both APIs. Time moves only when a test says so.

import { EventEmitter, once } from "node:events";
import { IncomingMessage } from "node:http";
import { connect, Socket } from "node:net";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import t, { type Test } from "tap";
import type { ApiTransport } from "../../../src/api/client/client.ts";
import { sendHttpRequest, upgradeToExecStream } from "../../../src/api/client/io/http-transport.ts";
import { TransportError } from "../../../src/api/client/io/transport-error.ts";
import { withRetries } from "../../../src/api/client/retry-transport.ts";
import { endpoints } from "../../../src/api/contract/io/route-index.ts";
import { execSession, plainRequest } from "../../../src/api/server/io/classify-request.ts";
import { RequestLimiter } from "../../../src/api/server/io/request-limiter.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { RequestAllowance } from "../../../src/api/server/request-allowance.ts";
import { createKubernetesApi } from "../../../src/features/kubernetes/io/create-api.ts";
import {
  type Abortable,
  Cell,
  type Clock,
  silentLogger,
  whenCell,
} from "../../../src/lib/index.ts";
import { http } from "../../../src/lib/io/http.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { defaultLimits } from "../../../src/model/state/limits/limits.ts";
import { KubeHarness } from "../../features/kubernetes/harness.ts";
import { connectAsPod } from "../../features/kubernetes/pod-client.ts";
import { workload } from "../../features/kubernetes/workloads/manifests.ts";
import { fakeHandlers } from "../handlers.ts";

const burst = 30;
const native = endpoints.status.path;
const kubernetes = "/api/v1/namespaces/default/configmaps";

function createLimiter() {
  const time = new Cell(0);
  const sleeps = new Cell(0);
  const clock: Clock = {
    now: () => time.get(),
    monotonic: () => time.get(),
    async sleep(ms, options) {
      const endMs = time.get() + ms;
      sleeps.set(sleeps.get() + 1);
      await whenCell(time, (nowMs) => nowMs >= endMs, options);
    },
  };
  const state = new Cell({ limits: { ...defaultLimits, requestsPerSecond: 1, streams: 2 } });
  const limiter = new RequestLimiter({ state, clock });
  /** Closing the result ends the request. */
  const admit = async (author: string, kind = plainRequest, bytes = 0) => {
    const request = new IncomingMessage(new Socket());
    request.headers = { "content-length": String(bytes) };
    const connection = new EventEmitter();
    await limiter.admit({ ...kind, author, request, connection });
    return connection;
  };
  return {
    limiter,
    admit,
    state,
    sleeps,
    time,
    advance: (ms: number) => time.set(time.get() + ms),
  };
}

async function start(t: Test) {
  const limits = createLimiter();
  const { limiter } = limits;
  const kube = await KubeHarness.start({ deps: { limiter } });
  const socketPath = join(kube.directory, "api.sock");
  const watches = new Cell(0);
  const server = await startApiServer({
    socketPath,
    limiter,
    logger: silentLogger,
    access: {
      checkToken: () => undefined,
      findGrant: () => ({ role: "admin" }),
      watch: () => () => undefined,
    },
    kubernetes: createKubernetesApi(kube.deps),
    exec: { clock: systemClock, open: async () => undefined },
    handlers: fakeHandlers({
      status: () => ({}),
      nameCluster: () => ({}),
      removeService: () => ({}),
      async *watchEvents({ signal }: Abortable) {
        watches.set(watches.get() + 1);
        signal.addEventListener("abort", () => watches.set(watches.get() - 1));
        yield {};
        await once(signal, "abort");
      },
    }),
  });
  t.teardown(async () => {
    await server[Symbol.asyncDispose]();
    await kube[Symbol.asyncDispose]();
  });
  const { signal } = new AbortController();
  const describe = (error: Error) => new TransportError("unreachable", error.message);
  const transportOf = (token: string) => {
    const connection = { socketPath, headers: { authorization: `Bearer ${token}.secret` } };
    return {
      send: (request) =>
        sendHttpRequest(http.request, connection, request, { where: "", describe }),
      openExecStream: (options) => upgradeToExecStream(http.request, connection, options, describe),
    } satisfies ApiTransport;
  };
  const send = async (
    path: string,
    options: { method?: string; body?: string; via?: ApiTransport } = {},
  ) => {
    const { method = "GET", body, via = transportOf("a") } = options;
    return await via.send({
      method,
      path,
      body,
      signal: new AbortController().signal,
      onSent: () => undefined,
    });
  };
  const useBurst = async () => {
    for (let sent = 0; sent < burst; sent += 1)
      t.equal((await send(sent % 2 ? native : kubernetes)).status, 200);
  };
  return { ...limits, kube, socketPath, watches, signal, transportOf, send, useBurst };
}

t.test("both APIs share a token's rate, and other tokens keep theirs", async (t) => {
  const { send, useBurst, transportOf, advance, state } = await start(t);
  await useBurst();
  for (const [path, reason] of [
    [native, "rate_limited"],
    [kubernetes, "TooManyRequests"],
  ] as const) {
    const refusal = await send(path);
    t.has(refusal, { status: 429, retryAfterSeconds: 1 });
    t.has(JSON.parse((await Array.fromAsync(refusal.lines)).join("")), { reason });
    t.has(await send(path, { via: transportOf("b") }), { status: 200 });
  }
  advance(1_000);
  t.has(await send(native), { status: 200 });
  t.has(await send(native), { status: 429 });
  state.set({ limits: defaultLimits });
  t.has(await send(native), { status: 200 }, "a higher limit applies at once");
});

t.test("a body counts by its size, and its sender gets to read the refusal", async (t) => {
  const { send } = await start(t);
  const options = { method: "POST", body: '{"name":"a"}'.padEnd(2 * 2 ** 20) };
  t.has(await send(endpoints.nameCluster.path, options), { status: 200 });
  for (const path of [endpoints.nameCluster.path, kubernetes])
    t.has(await send(path, options), { status: 429, retryAfterSeconds: 100 });
});

t.test("deleting is not refused during a flood, and waits above its own rate", async (t) => {
  const { send, useBurst, sleeps, advance, signal } = await start(t);
  await useBurst();
  const remove = () => send(endpoints.removeService.path.replaceAll(":", ""), { method: "DELETE" });
  t.has(await send(`${kubernetes}/missing`, { method: "DELETE" }), { status: 404 });
  for (let sent = 1; sent < burst; sent += 1) t.has(await remove(), { status: 200 });
  sleeps.set(0);
  const delayed = remove();
  await whenCell(sleeps, Boolean, { signal });
  const other = send(native);
  t.equal(await Promise.race([delayed, other]), await other);
  advance(1_000);
  t.has(await delayed, { status: 200 });
});

t.test("watches and exec sessions count together, and leave plain requests alone", async (t) => {
  const { send, transportOf, signal } = await start(t);
  const paths = [endpoints.watchEvents.path, `${kubernetes}?watch=true`];
  for (const path of paths) t.has(await send(path), { status: 200 });
  for (const path of [...paths, "/api/v1/namespaces/default/pods/a/log?follow=true"])
    t.has(await send(path), { status: 429, retryAfterSeconds: 5 });
  const session = transportOf("a").openExecStream({ signal });
  t.has(await session.catch((error: unknown) => error), { retryAfterSeconds: 5 });
  t.has(await send(native), { status: 200 });
  for (const path of paths) t.has(await send(path, { via: transportOf("b") }), { status: 200 });
});

t.test("a closed connection frees its streams, also pipelined ones", async (t) => {
  const { send, socketPath, watches, signal } = await start(t);
  const { path } = endpoints.watchEvents;
  const socket = connect(socketPath).resume();
  socket.write(
    `GET ${path} HTTP/1.1\r\nHost: a\r\nUser-Agent: test\r\nAuthorization: Bearer a.secret\r\n\r\n`.repeat(
      2,
    ),
  );
  await whenCell(watches, (count) => count === 2, { signal });
  t.has(await send(path), { status: 429 });
  socket.destroy();
  await whenCell(watches, (count) => count === 0, { signal });
  t.has(await send(path), { status: 200 });
  t.has(await send(path), { status: 200 });
});

t.test("the client waits as it is told, and gives up after 30 seconds", async (t) => {
  const { send, useBurst, transportOf, advance, time, signal } = await start(t);
  const via = withRetries(transportOf("a"), { sleep: async (ms) => advance(ms) });
  await useBurst();
  t.has(await send(endpoints.watchEvents.path, { via }), { status: 200 });
  t.equal(time.get(), 1_000);
  t.ok(await via.openExecStream?.({ signal }));
  t.equal(time.get(), 2_000);
  t.has(await send(endpoints.watchEvents.path, { via }), { status: 429 });
  t.equal(time.get(), 32_000);
});

t.test("each pod has a rate, and a namespace has that of three pods", async (t) => {
  const { kube } = await start(t);
  await kube.apply(workload("Deployment", { replicas: 4 }));
  kube.run();
  const served: number[] = [];
  for (const task of kube.cluster.state.tasks.values()) {
    const pod = await connectAsPod(t, kube, task);
    let count = 0;
    while (count <= burst && (await pod.status("/version")) === 200) count += 1;
    served.push(count);
    t.has((await pod.open("/version")).resume().headers, { "retry-after": "1" });
  }
  t.strictSame(served, [burst, burst, burst, 0]);
});

t.test("a Git source has limits across its syncs, and the local socket has none", async (t) => {
  const { admit } = createLimiter();
  for (const author of ["source a c1 1 1", "source a c2 1 1", "local", "local"])
    await admit(author, execSession);
  await t.rejects(admit("source a c3 1 1", execSession), /This source has reached its limit of 2/);
  await t.resolves(admit("local", execSession));
});

for (const { bytes, permits } of [
  { bytes: 0, permits: 16 },
  { bytes: 65_537, permits: 1 },
]) {
  t.test(
    `${permits} requests of ${bytes} bytes run at once, until one ends or stalls`,
    async (t) => {
      const { admit, advance } = createLimiter();
      const running: EventEmitter[] = [];
      for (let sent = 0; sent < permits + 2; sent += 1)
        void admit("token a", plainRequest, bytes).then((connection) => running.push(connection));
      const countAfter = async (turns: number) => {
        for (let turn = 0; turn < turns; turn += 1) await nextTurn();
        return running.length;
      };
      t.ok((await countAfter(3)) <= 3, "one starts in each turn of the event loop");
      t.equal(await countAfter(40), permits);
      running[0]?.emit("close");
      t.equal(await countAfter(5), permits + 1);
      advance(5_000);
      t.equal(await countAfter(5), permits + 2);
    },
  );
}

t.test("the defaults allow 6,000 requests at once, 1,000 unfinished and 200 streams", async (t) => {
  const create = () => new RequestAllowance("It", () => defaultLimits, { monotonic: () => 0 });
  const finishing = create();
  for (let sent = 0; sent < 6_000; sent += 1) finishing.take(plainRequest)[Symbol.dispose]();
  t.throws(() => finishing.take(plainRequest), /200 requests a second/);
  const holding = create();
  for (let sent = 0; sent < 1_000; sent += 1) holding.take(plainRequest);
  t.throws(() => holding.take(plainRequest), /1000 unfinished requests/);
  for (let sent = 0; sent < 200; sent += 1) holding.take(execSession);
  t.throws(() => holding.take(execSession), /200 open watches/);
});
