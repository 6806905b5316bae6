import { once } from "node:events";
import type { IncomingMessage, RequestListener } from "node:http";
import { connect } from "node:net";
import t, { type Test } from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import type { HostRoute } from "../../../src/proxy/index.ts";
import { authTimeoutMs } from "../../../src/proxy/io/limits.ts";
import { backend, exchangeRaw, local, startBackend, until, web } from "../fixtures/harness.ts";
import { collectStream, http2Request, openSession } from "../fixtures/http2.ts";
import { startMiddlewareHarness } from "../fixtures/middleware-harness.ts";

const service = serviceKey("shop", "auth");
const settings = {
  url: "http://auth:9091/verify",
  headers: ["Remote-User", "Remote-Groups", "X-Forwarded-User"],
};
const session = { cookie: "ann" };

/** The request's cookie chooses what the authenticator does. */
const authenticate: RequestListener = ({ headers, socket }, response) => {
  switch (headers.cookie) {
    case "ann":
      response.writeEarlyHints({ link: "</a>; rel=preload" });
      response.setHeader("remote-user", "ann").setHeader("x-forwarded-user", "ann");
      response.setHeader("x-unlisted", "1").setHeader("set-cookie", ["a=1", "b=2"]).end("ok");
      break;
    case "drop":
      socket.destroy();
      break;
    case "half":
      response.write("half", () => socket.destroy());
      break;
    case "huge":
      response.end(Buffer.alloc(1_000_000));
      break;
    case "hang":
      break;
    default:
      response.writeHead(Number(headers.cookie ?? 401), {
        location: "/login",
        "set-cookie": "c=3",
      });
      response.end("désolé");
  }
};

async function start(
  t: Test,
  keys: object = {},
  options: Parameters<typeof startMiddlewareHarness>[2] = {},
) {
  const asked: IncomingMessage[] = [];
  const auth = await startBackend(t, "auth", (request, response) => {
    asked.push(request);
    authenticate(request, response);
  });
  const authenticator = { service, endpoints: [local("auth", auth.port)] };
  const entries = [{ forward_auth: settings, ...keys }];
  const harness = await startMiddlewareHarness(t, entries, {
    route: { authenticator },
    ...options,
  });
  const routeWith = (changes: Partial<HostRoute>) =>
    (harness.engine.table?.hostRoutes ?? []).map((route) => ({ ...route, ...changes }));
  return { ...harness, auth, authenticator, asked, routeWith };
}

t.test("an admitted request keeps its body, and gains only the listed headers", async (t) => {
  const { get, asked, auth } = await start(t, { path: "/app", strip_prefix: true });
  for (const bytes of [10, 500_000]) {
    const headers = { ...session, "if-none-match": "*" };
    const reply = await get("/app/x?y", { method: "POST", headers, body: Buffer.alloc(bytes) });
    t.has(JSON.parse(`${reply.body}`), {
      url: "/x?y",
      bytes,
      "remote-user": "ann",
      "x-forwarded-user": "ann",
    });
    t.notMatch(`${reply.body}`, "unlisted");
    t.strictSame(reply.headers["set-cookie"], ["a=1", "b=2"]);
  }
  t.equal(`${asked[0]?.method} ${asked[0]?.url}`, "GET /verify");
  t.same(asked[0]?.headers, {
    host: "auth:9091",
    cookie: "ann",
    "x-forwarded-for": "127.0.0.1",
    "x-forwarded-host": "a.test",
    "x-forwarded-method": "POST",
    "x-forwarded-proto": "http",
    "x-forwarded-uri": "/app/x?y",
    "x-original-method": "POST",
    "x-original-url": "http://a.test/app/x?y",
    "x-real-ip": "127.0.0.1",
  });
  t.equal(auth.seen.connections, 1);
});

t.test("any other response goes to the client, and is logged as a denial", async (t) => {
  const { get, replica, port, engine } = await start(t, { access_log: true });
  for (const status of [302, 401, 403, 500]) {
    const reply = await get("/", { headers: { cookie: `${status}` } });
    t.has(reply, { status, headers: { location: "/login" } });
    t.equal(`${reply.body}`, "désolé");
  }
  t.has(await http2Request(await openSession(t, port), {}, "body"), {
    headers: { ":status": 401 },
  });
  t.equal(replica.seen.connections, 0);
  const [range] = engine.accessLog?.select({ services: [web] }) ?? [];
  t.match(range && engine.accessLog?.read(range)?.lines[0]?.json, '"deniedBy":"forward_auth"');
});

t.test("sign_in replaces only a 401, and variables cannot add parameters", async (t) => {
  const url = "http://$host/auth?rd=$request_uri";
  const signIn =
    "https://$host/start?rm=$request_method&rd=$scheme://$http_host$escaped_request_uri";
  const { get, asked } = await start(t, { forward_auth: { url, sign_in: signIn } });
  t.has(await get("/a?b&c", { host: "a.test:81" }), {
    status: 302,
    headers: { location: "https://a.test/start?rm=GET&rd=http://a.test:81%2Fa%3Fb%26c" },
  });
  t.equal(`${asked[0]?.headers.host}${asked[0]?.url}`, "a.test:81/auth?rd=%2Fa%3Fb%26c");
  t.has(await get("/", { headers: { cookie: "403" } }), { status: 403 });
});

t.test("forged headers and trailers are removed, also behind a trusted proxy", async (t) => {
  const handler: RequestListener = (request, response) => {
    request
      .resume()
      .on("end", () => response.end([...request.rawHeaders, ...request.rawTrailers].join()));
  };
  const { httpPort, port, asked } = await start(t, { trusted_proxies: ["127.0.0.1"] }, { handler });
  const names = ["remote-user", "Remote_Groups", "REMOTE.GROUPS", "X-Forwarded-User"];
  const toLines = (all: string[]) => all.map((name) => `${name}: forged\r\n`).join("");
  const head =
    "POST / HTTP/1.1\r\nHost: a.test\r\nCookie: ann\r\nConnection: close, Remote-User\r\n";
  const chunked = `Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n${toLines(names)}sum: 1\r\n\r\n`;
  const http1 = await exchangeRaw(httpPort, head + toLines(names) + chunked);
  const forged = Object.fromEntries(names.map((name) => [name, "forged"]));
  const stream = (await openSession(t, port)).request(
    { ":authority": "a.test", ":method": "POST", ...session, ...forged },
    { waitForTrailers: true },
  );
  stream.on("wantTrailers", () => stream.sendTrailers({ ...forged, sum: "1" })).end("x");
  for (const seen of [http1, (await collectStream(stream)).body]) {
    t.match(seen, /remote-user,ann.*sum,1/);
    t.notMatch(seen, "forged");
  }
  const claims = ["X-Forwarded-Host", "X-Forwarded-Uri", "X-Original-URL", "X_Original_Method"];
  await exchangeRaw(httpPort, `${head}${toLines(claims)}\r\n`);
  t.equal(asked.length, 3);
  t.notMatch(asked.flatMap(({ rawHeaders }) => rawHeaders).join(), "forged");
});

t.test("the authenticator sees one spelling of host and path", async (t) => {
  const { get, asked } = await start(t);
  await get("/public/%2e%2e/%61dmin", { host: "A.Test.:80" });
  t.equal(asked[0]?.headers["x-original-url"], "http://a.test/admin");
  t.has(await get("/public/..%2fadmin"), { status: 400 });
  t.has(await get("/", { host: "a.test:,public.test" }), { status: 400 });
});

t.test("a broken, empty or missing authenticator denies", async (t) => {
  const { get, replica, route, routeWith } = await start(t);
  for (const cookie of ["half", "huge", "drop"])
    t.has(await get("/", { headers: { cookie } }), { status: 502 }, cookie);
  for (const authenticator of [{ service, endpoints: [] }, undefined]) {
    await route({ hostRoutes: routeWith({ authenticator }) });
    t.has(await get("/", { headers: session }), { status: 503 });
  }
  t.equal(replica.seen.connections, 0);
});

t.test("a silent authenticator is left at the timeout, or when the client leaves", async (t) => {
  const { get, httpPort, asked, replica } = await start(t);
  const timers = t.capture(globalThis, "setTimeout", setTimeout);
  const reply = get("/", { headers: { cookie: "hang" } });
  await until(() => asked.length === 1, "the authenticator is asked");
  const expire = timers().find(({ args }) => args[1] === authTimeoutMs)?.args[0] as () => void;
  expire();
  t.has(await reply, { status: 504 });

  const client = connect(httpPort, "127.0.0.1");
  client.write("GET / HTTP/1.1\r\nHost: a.test\r\nCookie: hang\r\n\r\n");
  await until(() => asked.length === 2, "the authenticator is asked again");
  await once(client.resetAndDestroy(), "close");
  await until(() => asked.every(({ socket }) => socket.destroyed), "both requests are aborted");
  t.equal(replica.seen.connections, 0);
});

t.test(
  "a request waits for an authenticator at zero replicas, but not for its service",
  async (t) => {
    const { get, route, routeWith, authenticator, engine } = await start(t);
    const metered = [
      { service: web, holdMs: 60_000 },
      { service, holdMs: 60_000 },
    ];
    const asleep = routeWith({ backend: backend(), authenticator: { service, endpoints: [] } });
    await route({ metered, hostRoutes: asleep });
    const reply = get("/");
    await until(() => engine.stats().requests === 1, "the authenticator's request is held");
    await route({ metered, hostRoutes: routeWith({ authenticator }) });
    t.has(await reply, { status: 401 });
    t.equal(engine.stats().requests, 1, "no request was started that would wake the service");
  },
);
