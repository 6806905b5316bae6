import { once } from "node:events";
import type { RequestListener } from "node:http";
import { connect } from "node:net";
import t, { type Test } from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import { accessEntrySchema } from "../../../src/model/spec/network/access-entry.ts";
import { matchWhole } from "../../match-whole.ts";
import {
  backend,
  exchangeRaw,
  local,
  type ProxyHarness,
  startTcpServer,
  until,
  web,
} from "../fixtures/harness.ts";
import { h2cRoute, http2Request, openSession, startH2cServer } from "../fixtures/http2.ts";
import { startMiddlewareHarness } from "../fixtures/middleware-harness.ts";
import { hostRoute, startTlsHarness } from "../fixtures/tls-harness.ts";

const options = { logsAccess: true } as const;
const large = "x".repeat(300_000);

const handler: RequestListener = (request, response) => {
  const { url, socket } = request;
  if (url === "/hints") response.writeEarlyHints({ link: "</a>; rel=preload" });
  if (url === "/drop") socket.destroy();
  else if (url === "/half") response.write("half", () => socket.destroy());
  else if (url === "/echo") request.pipe(response.setHeader("content-length", large.length));
  else if (!url?.endsWith("/hang")) response.end("hello");
};

function start(t: Test, ...entries: readonly object[]) {
  const logged = [{}, ...entries].map((each) => ({ access_log: true, ...each }));
  return startMiddlewareHarness(t, logged, { handler });
}

/** Waits until the service has logged `count` requests, and reads the first page. */
async function read({ engine }: Pick<ProxyHarness, "engine">, count: number, service = web) {
  const select = () => engine.accessLog?.select({ services: [service] })[0];
  await until(() => (select()?.end ?? 0) >= count, `${count} requests are logged`);
  const range = select();
  const { lines = [], dropped = 0 } = (range && engine.accessLog?.read(range)) ?? {};
  return {
    dropped,
    entries: lines.map(({ json }) => accessEntrySchema.strict().parse(JSON.parse(json))),
  };
}

t.test("HTTP/1 and HTTP/2 requests are logged without headers, query or parameters", async (t) => {
  const harness = await start(t, { path: "/quiet", access_log: false });
  const headers = { authorization: "SECRET", cookie: "SECRET", "x-forwarded-for": "192.0.2.1" };
  const path = '/a"b;jsessionid=SECRET/c?SECRET&key=SECRET';
  await harness.get("/quiet");
  await harness.get(path, { headers });
  await http2Request(await openSession(t, harness.port), { ":path": path, ...headers }, "SECRET");
  const common = {
    route: "a.test/",
    client: "127.0.0.1",
    host: "a.test",
    path: '/a"b;/c',
    status: 200,
    bytes: 5,
    taskId: "a",
  };
  t.strictSame(
    (await read(harness, 2)).entries.map(({ durationMs: _, ...entry }) => entry),
    [
      { ...common, protocol: "HTTP/1.1", scheme: "http", method: "GET" },
      { ...common, protocol: "HTTP/2", scheme: "https", method: "POST" },
    ],
  );
});

t.test("streamed bodies pass unchanged, and interim responses are not logged", async (t) => {
  const harness = await start(t);
  const session = await openSession(t, harness.port);
  t.ok(`${(await harness.get("/echo", { method: "PUT", body: large })).body}` === large);
  t.ok((await http2Request(session, { ":path": "/echo" }, large)).body === large);
  await harness.get("/hints");
  matchWhole(
    t,
    (await read(harness, 3)).entries,
    [large.length, large.length, 5].map((bytes) => ({ status: 200, bytes })),
  );
});

t.test("the response of an h2c replica is logged", async (t) => {
  const port = await startH2cServer(t, (stream) => {
    stream.respond({ ":status": 201, "content-length": 2 });
    stream.end("hi");
  });
  const harness = await startTlsHarness(t, [{ ...h2cRoute(local("a", port)), options }]);
  await http2Request(await openSession(t, harness.port));
  matchWhole(t, (await read(harness, 1)).entries, [{ status: 201, bytes: 2 }]);
});

t.test("the client behind a trusted proxy is logged", async (t) => {
  const harness = await start(t, { path: "/cdn", trusted_proxies: ["127.0.0.1"] });
  await harness.get("/cdn", { headers: { "x-forwarded-for": "192.0.2.1" } });
  matchWhole(t, (await read(harness, 1)).entries, [{ client: "192.0.2.1", route: "a.test/cdn" }]);
});

t.test("responses of the proxy itself are logged once, with their status", async (t) => {
  const harness = await start(
    t,
    { path: "/closed", maintenance: true },
    { path: "/admin", basic_auth: ["ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="] },
    { path: "/old", redirect: "/new" },
    { path: "/slow", timeout: "1s" },
  );
  const statuses = { "/closed": 503, "/admin": 401, "/old": 302, "/slow/hang": 504, "/drop": 502 };
  for (const path of Object.keys(statuses)) await harness.get(path);
  await exchangeRaw(
    harness.httpPort,
    "PUT /hang HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
  );
  await harness.route({ hostRoutes: [{ ...hostRoute("a.test"), options }] });
  await harness.get("/empty");
  const { entries } = await read(harness, 7);
  t.strictSame(
    entries.map(({ path, status }) => [path, status]),
    [...Object.entries(statuses), ["/hang", 400], ["/empty", 503]],
  );
  t.notOk(entries.some(({ isAborted }) => isAborted));
});

t.test("a request that the client or the replica aborts is marked", async (t) => {
  const harness = await start(t);
  const socket = connect(harness.httpPort, "127.0.0.1");
  socket.write("GET /hang HTTP/1.1\r\nHost: a.test\r\n\r\n");
  const session = await openSession(t, harness.port);
  const stream = session.request({ ":authority": "a.test", ":path": "/hang" });
  await until(() => harness.replica.seen.requests === 2, "both requests have arrived");
  await t.rejects(harness.get("/half"));
  socket.resetAndDestroy();
  stream.close();
  matchWhole(
    t,
    (await read(harness, 3)).entries,
    [200, 499, 499].map((status) => ({ status, isAborted: true })),
  );
});

t.test("an upgraded connection is logged when it closes", async (t) => {
  const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
  const port = await startTcpServer(t, (socket) =>
    socket.once("data", () => {
      socket.write(`HTTP/1.1 101 Switching Protocols\r\n${upgrade}`);
      socket.pipe(socket);
    }),
  );
  const harness = await startTlsHarness(t, [{ ...hostRoute("a.test", local("a", port)), options }]);
  const socket = connect(harness.configuration.httpPort, "127.0.0.1");
  socket.write(`GET / HTTP/1.1\r\nHost: a.test\r\n${upgrade}`);
  await once(socket, "data");
  socket.end("ping").resume();
  const { entries } = await read(harness, 1);
  t.strictSame(
    entries.map(({ status, bytes, isAborted }) => [status, bytes, isAborted]),
    [[101, 4, undefined]],
  );
});

t.test("a busy service drops only its own entries, within its namespace's share", async (t) => {
  const harness = await start(t);
  const crowd = Array.from({ length: 1_000 }, (_, i) => serviceKey("busy", `s${i}`));
  const hostRoutes = [web, ...crowd].map((service, i) => ({
    host: `h${i}.test`,
    path: "/",
    options,
    backend: { ...backend(), service },
  }));
  await harness.route({ hostRoutes });
  for (const host of ["h0.test", "h1.test"])
    for (let i = 0; i < 30; i += 1) await harness.get(`/${i}/${"x".repeat(5_000)}`, { host });
  const [quiet, busy] = [await read(harness, 30), await read(harness, 30, crowd[0])];
  t.strictSame([quiet.dropped, quiet.entries.length], [0, 30]);
  t.strictSame([busy.dropped, busy.entries.length], [18, 12], "16 MiB for 1,000 services");
  t.equal(busy.entries.at(-1)?.path, "/29/".padEnd(1_024, "x"));
});

t.test("the log exists only once a route needs it, and turning it off frees it", async (t) => {
  const harness = await startMiddlewareHarness(t, [{}]);
  await harness.get("/before");
  t.equal(harness.engine.accessLog, undefined);
  await harness.change([{ access_log: true }]);
  await harness.get("/during");
  matchWhole(t, (await read(harness, 1)).entries, [{ path: "/during" }]);
  await harness.change([{}]);
  t.strictSame(harness.engine.accessLog?.select({ services: [web] }), []);
});
