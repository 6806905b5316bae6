import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { Agent, get as httpGet, type ServerResponse } from "node:http";
import { connect } from "node:http2";
import { buffer } from "node:stream/consumers";
import { brotliDecompressSync, createBrotliDecompress, createGunzip, gunzipSync } from "node:zlib";
import t from "tap";
import { trackedClientsMin } from "../../../src/lib/buckets.ts";
import {
  PasswordVerifier,
  waitingPerClientMax,
} from "../../../src/proxy/io/middleware/password-verifier.ts";
import { RateLimiter } from "../../../src/proxy/middleware/rate-limiter.ts";
import { hasWhole } from "../../match-whole.ts";
import { backend, exchangeRaw, type HttpResult, tlsExchange } from "../fixtures/harness.ts";
import { http2Request, openSession } from "../fixtures/http2.ts";
import { startMiddlewareHarness } from "../fixtures/middleware-harness.ts";
import { hostRoute, tlsClientOptions } from "../fixtures/tls-harness.ts";

const formatRedirect = ({ status, headers }: HttpResult) => `${status} ${headers["location"]}`;
const basic = (pair: string) => `Basic ${Buffer.from(pair).toString("base64")}`;
const as = (pair: string) => ({ headers: { authorization: basic(pair) } });
/** Hashes of `sé:cret`, made with htpasswd and openssl. */
const hashes = {
  bcrypt: "$2y$04$sEHj/UGDAbUQzGY2sApGGufAqPwtYRJwLtT.d9GqiCfJLur5AC0U6",
  apache: "$apr1$WwleYl8i$acWLCmQnDAzJjbx.1OV2j/",
  md5: "$1$.A9LLiTx$cBEv1CYp/WBIbbM63My1.1",
  sha: "{SHA}J+T7eNf5yfNY3emoIZ6bTWnLmRQ=",
};

t.test("strip_prefix and rewrite change the path without allowing traversal", async (t) => {
  const { seen, get } = await startMiddlewareHarness(t, [
    { path: "/api", strip_prefix: true },
    { rewrite: "/public" },
  ]);
  t.has(await seen("/%61pi/a%20b?c"), { url: "/a%20b?c", "x-forwarded-prefix": "/api" });
  t.has(await seen("/api?c"), { url: "/?c" });
  t.has(await seen("/../private"), { url: "/public/private" });
  t.has(await get("/..%2fprivate"), { status: 400 });
});

t.test("a redirect keeps path, query and method, and needs no replica", async (t) => {
  const entries = [
    { redirect: { to: "https://b.test", permanent: true } },
    { path: "/old", redirect: "/" },
    { path: "/gone", redirect: { to: "/sorry", keep_path: false } },
  ];
  const { get } = await startMiddlewareHarness(t, entries, { route: { backend: backend() } });
  t.equal(formatRedirect(await get("/a?b")), "301 https://b.test/a?b");
  t.equal(formatRedirect(await get("/", { method: "POST" })), "308 https://b.test/");
  t.equal(formatRedirect(await get("/gone/a?b", { method: "POST" })), "307 /sorry");
  t.equal(formatRedirect(await get("/old//c.test")), "302 /c.test", "there is no open redirect");
  t.equal(formatRedirect(await get("/old/\\c.test")), "302 /%5Cc.test");
});

t.test("HTTP redirects to HTTPS, and HSTS is sent only over HTTPS", async (t) => {
  const entries = [
    { hsts: true },
    { path: "/far", trusted_proxies: ["127.0.0.1"] },
    { host: "b.test" },
  ];
  const { get, port } = await startMiddlewareHarness(t, entries, {
    route: { redirectsToHttps: true },
  });
  const claim = { headers: { "x-forwarded-proto": "https" } };
  const plain = await get("/a?b", claim);
  t.equal(formatRedirect(plain), `301 https://a.test:${port}/a?b`);
  t.equal(plain.headers["strict-transport-security"], undefined);
  t.has(await get("/far", claim), { status: 200 }, "no redirect if a trusted proxy reports https");
  t.equal(formatRedirect(await get("/far")), "301 https://a.test/far");
  t.has(await get("/.well-known/acme-challenge/x"), { status: 200 });
  t.has(await get("/", { host: "b.test" }), { status: 200 }, "no redirect without a certificate");
  const secure = await tlsExchange(
    port,
    "GET / HTTP/1.0\r\nHost: a.test\r\n\r\n",
    tlsClientOptions,
  );
  t.match(secure, /200 OK.*Strict-Transport-Security: max-age=31536000\r/s);
});

t.test("headers are set and removed, in any spelling", async (t) => {
  const { get } = await startMiddlewareHarness(t, [
    {
      request_headers: { "X-Role": "guest", Cookie: "", Host: "inner" },
      response_headers: { server: null, "X-A": "$&" },
    },
  ]);
  const { headers, body } = await get("/", {
    headers: { x_role: "root", "X-ROLE": "root", cookie: "root" },
  });
  t.has(JSON.parse(`${body}`), { "x-role": "guest", host: "inner", "x-forwarded-host": "a.test" });
  t.notMatch(`${body}`, "root");
  t.strictSame([headers["server"], headers["x-a"]], [undefined, "$&"]);
});

t.test("max_body is enforced exactly, with Content-Length and chunked", async (t) => {
  const { get, seen } = await startMiddlewareHarness(t, [{ max_body: "100K" }]);
  for (const headers of [{}, { "transfer-encoding": "chunked" }]) {
    const post = (bytes: number) => ({ method: "POST", headers, body: Buffer.alloc(bytes) });
    t.has(await seen("/", post(102_400)), { bytes: 102_400 });
    t.has(await get("/", post(102_401)), { status: 413 });
  }
});

t.test("timeout gives a 504, and idle_timeout aborts a silent stream", async (t) => {
  const { get, httpPort } = await startMiddlewareHarness(
    t,
    [{ timeout: "20ms" }, { path: "/stream", idle_timeout: "100ms" }],
    {
      handler: ({ url }, response) => url === "/stream" && response.write("first"),
    },
  );
  t.match(`${(await get("/")).body}`, /^504 .*timeout of 0.02 s/s);
  t.has(
    await get("/", { method: "POST", headers: { "transfer-encoding": "chunked" }, body: "a" }),
    { status: 504 },
  );
  const cut = await exchangeRaw(
    httpPort,
    "GET /stream HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\n\r\n",
  );
  // On a busy host, the timeout may expire before the first data.
  t.match(cut, /first\r\n$|^HTTP\/1.1 504/);
});

t.test("rate limits are per client and survive unrelated route changes", async (t) => {
  const entry = { rate_limit: "2/h", trusted_proxies: ["private"] };
  const { get, change } = await startMiddlewareHarness(t, [entry]);
  const from = (address: string) => get("/", { headers: { "x-forwarded-for": address } });
  hasWhole(
    t,
    [await from("2001:db8::1"), await from("2001:db8::2")],
    [{ status: 200 }, { status: 200 }],
  );
  await change([entry, { path: "/new" }]);
  t.match(await from("2001:db8::3"), { status: 429, headers: { "retry-after": /^1\d{3}$/ } });
  t.has(await from("2001:db8:1::1"), { status: 200 });
});

t.test("buckets refill evenly, and old ones are evicted", async (t) => {
  const limiter = new RateLimiter({ requests: 10, perMs: 1_000, burst: 2 });
  const waits = [0, 0, 0, 60, 100, 100, 900, 900, 900].map((nowMs) => limiter.take("a", nowMs));
  t.strictSame(waits, [0, 0, 100, 40, 0, 100, 0, 0, 100]);
  const after = (others: number) => {
    for (let i = 0; i < others; i += 1) limiter.take(`${others}.${i}`, 900);
    return limiter.take("a", 900);
  };
  t.strictSame([trackedClientsMin, 2 * trackedClientsMin].map(after), [100, 0]);
});

t.test("basic auth accepts only valid passwords, with every supported hash", async (t) => {
  const users = Object.entries({ ...hashes, caddy: btoa(hashes.bcrypt) });
  const argon =
    "argon:$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ$nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4";
  const { get, seen, replica, change } = await startMiddlewareHarness(t, [
    { basic_auth: [...users.map((user) => user.join(":")), argon] },
  ]);
  t.match(await get("/"), { status: 401, headers: { "www-authenticate": /^Basic realm/ } });
  for (const pair of ["nobody:sé:cret", "argon:x", ...users.map(([name]) => `${name}:x`)]) {
    t.has(await get("/", as(pair)), { status: 401 }, pair);
  }
  t.equal(replica.seen.requests, 0);
  const upload = { method: "POST", body: Buffer.alloc(300_000) };
  for (const pair of ["argon:password", ...users.map(([name]) => `${name}:sé:cret`)]) {
    t.has(await seen("/", { ...as(pair), ...upload }), { bytes: 300_000 }, pair);
  }
  await change([{ basic_auth: [`other:${hashes.sha}`] }]);
  t.has(
    await get("/", as("sha:sé:cret")),
    { status: 401 },
    "a removed user is rejected despite the cache",
  );
});

t.test("a redirect into its own path does not loop", async (t) => {
  const { get } = await startMiddlewareHarness(t, [
    { redirect: "/app" },
    { path: "/a/old", redirect: "/a" },
  ]);
  t.equal(formatRedirect(await get("/apple")), "302 /app/apple");
  t.match(`${(await get("/app/apple")).body}`, /^404.*redirects to \/app, which needs a route/s);
  t.equal(formatRedirect(await get("/a/old/x")), "302 /a/x");
});

t.test("an upstream error response has the route's headers", async (t) => {
  const rule = { response_headers: { "X-Own": "1" } };
  const { get, port } = await startMiddlewareHarness(
    t,
    [rule, { ...rule, path: "/timed", timeout: "1m" }],
    {
      handler: ({ socket }) => socket.end("nonsense\r\n\r\n"),
    },
  );
  for (const path of ["/", "/timed"])
    t.has(await get(path), { status: 502, headers: { "x-own": "1" } });
  t.has(await http2Request(await openSession(t, port)), {
    headers: { ":status": 502, "x-own": "1" },
  });
});

t.test(
  "password checks are limited per client, and cached credentials skip the queue",
  async (t) => {
    using passwords = new PasswordVerifier();
    const check = (password: string, address = "192.0.2.1") =>
      passwords.check(
        `Authorization: ${basic(`a:${password}`)}\r\n`,
        [{ name: "a", hash: hashes.sha }],
        address,
      );
    t.equal(await check("sé:cret"), "valid");
    const guesses = Array.from({ length: waitingPerClientMax }, (_, i) => check(`${i}`));
    t.equal(check("0"), guesses[0]);
    t.strictSame([check("more"), check("sé:cret")], ["busy", "valid"]);
    t.equal(await check("more", "192.0.2.2"), "invalid");
  },
);

t.test("text responses are compressed as negotiated, on a keep-alive connection", async (t) => {
  const text = randomBytes(300_000).toString("hex");
  const { get } = await startMiddlewareHarness(t, [{ compress: true }], {
    handler: ({ url }, response) => {
      response
        .setHeader("Content-Type", url === "/png" ? "image/png" : "text/html")
        .setHeader("ETag", '"1"');
      if (url === "/raw") response.setHeader("Cache-Control", "no-transform");
      if (url === "/chunks") response.flushHeaders();
      response.end(url === "/short" ? "a" : text);
    },
  });
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  const getAccepting = (path: string, codings: string) =>
    get(path, { agent, headers: { "accept-encoding": codings } });
  for (const path of ["/", "/chunks"]) {
    const { headers, body } = await getAccepting(path, "gzip, br;q=0.5");
    t.has(headers, { "content-encoding": "gzip", vary: "Accept-Encoding", etag: 'W/"1"' });
    t.ok(`${gunzipSync(body)}` === text);
    t.ok(`${brotliDecompressSync((await getAccepting(path, "gzip, br")).body)}` === text);
  }
  t.has((await getAccepting("/", "gzip;q=0")).headers, { vary: "Accept-Encoding", etag: '"1"' });
  for (const path of ["/png", "/raw", "/short"])
    t.equal((await getAccepting(path, "*")).headers["content-encoding"], undefined, path);
});

t.test("a compressed stream is flushed per write, and truncation propagates", async (t) => {
  let stream: ServerResponse | undefined;
  const { httpPort: port } = await startMiddlewareHarness(t, [{ compress: true }], {
    handler: (_request, response) => {
      stream = response.setHeader("Content-Type", "application/x-ndjson");
      stream.flushHeaders();
    },
  });
  for (const [coding, reader] of Object.entries({
    gzip: createGunzip(),
    br: createBrotliDecompress(),
  })) {
    const headers = { host: "a.test", "accept-encoding": coding };
    const [response] = await once(httpGet({ host: "127.0.0.1", port, headers }), "response");
    response.pipe(reader);
    for (const line of ["1\n", "2\n"]) {
      stream?.write(line);
      t.equal(`${await once(reader, "data")}`, line);
    }
    stream?.destroy();
    await t.rejects(once(response, "end"));
  }
});

t.test("middleware applies over HTTP/2", async (t) => {
  const entry = { basic_auth: [`a:${hashes.sha}`], compress: true, max_body: "200K" };
  const { port } = await startMiddlewareHarness(t, [entry], {
    handler: (request, response) =>
      void buffer(request).then(
        (body) => response.setHeader("Content-Type", "text/plain").end(body),
        () => undefined,
      ),
  });
  const session = connect(`https://127.0.0.1:${port}`, tlsClientOptions);
  const post = async (pair: string, body: Buffer) => {
    const stream = session.request({
      ":method": "POST",
      ":authority": "a.test",
      "accept-encoding": "gzip",
      ...as(pair).headers,
    });
    const [headers] = await once(stream.end(body), "response");
    return { status: headers[":status"], stream };
  };
  const body = randomBytes(200_000);
  t.equal((await post("a:x", body)).status, 401);
  t.ok(gunzipSync(await buffer((await post("a:sé:cret", body)).stream)).equals(body));
  t.equal((await post("a:sé:cret", Buffer.concat([body, body]))).status, 413);
  session.destroy();
});

t.test(
  "the maintenance page is served during maintenance, and while no replica is ready",
  async (t) => {
    const entry = { maintenance_page: "<p>Später" };
    const { get, change } = await startMiddlewareHarness(t, [entry]);
    t.has(await get("/"), { status: 200 });
    await change([{ ...entry, maintenance: true }]);
    const empty = await startMiddlewareHarness(t, [entry], { route: { backend: backend() } });
    for (const { status, headers, body } of [await get("/"), await empty.get("/")]) {
      t.strictSame(
        [status, headers["content-type"], `${body}`],
        [503, "text/html; charset=utf-8", "<p>Später"],
      );
    }
  },
);

t.test("the maintenance page is served if a service does not wake in time", async (t) => {
  const asleep = { ...hostRoute("a.test"), options: { maintenancePage: "<p>Soon" } };
  const { get, route } = await startMiddlewareHarness(t, []);
  await route({ hostRoutes: [asleep], metered: [{ service: asleep.backend.service, holdMs: 1 }] });
  const { status, body } = await get("/");
  t.equal(`${status} ${body}`, "503 <p>Soon");
});
