import { createSocket } from "node:dgram";
import { once } from "node:events";
import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import { AllowList, intersectRanges } from "../../../src/model/spec/network/allow-list.ts";
import { PortRangeListener } from "../../../src/proxy/discovery/io/port-range-listener.ts";
import { HostRouter } from "../../../src/proxy/index.ts";
import { mergeHostRoutes } from "../../../src/proxy/plan-routes.ts";
import { findProblems } from "../../compose/parse.ts";
import { backend, exchangeRaw, freePort, local, published, web } from "../fixtures/harness.ts";
import { http2Request, openSession } from "../fixtures/http2.ts";
import { startMiddlewareHarness } from "../fixtures/middleware-harness.ts";
import { hostRoute, keys } from "../fixtures/tls-harness.ts";

const allow = ["192.0.2.0/24"];
const request = (host: string) => `GET / HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`;

t.test("address families stay apart, and a mapped address counts as IPv4", async (t) => {
  const list = new AllowList(["10.0.0.0/8", "::/0", "::ffff:192.0.2.0/120"]);
  const allowed = ["10.1.2.3", "::ffff:10.1.2.3", "192.0.2.7", "fe80::1%eth0"];
  const denied = ["11.0.0.1", "::ffff:11.0.0.1", "unknown", ""];
  t.strictSame(
    [...allowed, ...denied].filter((address) => list.has(address)),
    allowed,
  );
  t.strictSame(intersectRanges(["private"], ["10.1.0.0/16", "172.0.0.0/8"]), [
    "10.1.0.0/16",
    "172.16.0.0/12",
  ]);
  t.strictSame(intersectRanges(["::/0"], allow), []);
  t.strictSame(intersectRanges(undefined, allow), allow);
});

t.test("networks end at their prefix, wherever an address is abbreviated", async (t) => {
  const list = new AllowList(["2001:db8::/33", "::1", "1::2:0/127", "192.0.2.128/25"]);
  for (const address of ["2001:DB8:7fff:1:2:3:4:5", "::1", "1:0:0:0:0:0:2:1", "192.0.2.255"])
    t.ok(list.has(address), address);
  for (const address of ["2001:db8:8000::", "1::", "::", "1::2:2", "0.0.0.1", "192.0.2.127"])
    t.notOk(list.has(address), address);
});

t.test("a restriction that is empty or invalid is an error in a manifest", async (t) => {
  const values = {
    allow: ["[]", "['']", "''", "null", "[10.0.0.0/33]"],
    forward_auth: ["''", "null", "{}", "auth"],
  };
  for (const [key, texts] of Object.entries(values)) {
    for (const text of texts) {
      const manifest = `services: {web: {image: a, x-ingress: [{host: a, port: 80, ${key}: ${text}}]}}`;
      t.match(JSON.stringify(findProblems(manifest)), /allow|forward_auth|url/, `${key}: ${text}`);
    }
  }
});

t.test("a route serves only allowed clients, whatever they claim", async (t) => {
  const { get, port, engine } = await startMiddlewareHarness(t, [
    { allow },
    { path: "/near", allow: ["private"] },
    { path: "/far", allow, trusted_proxies: ["127.0.0.1"] },
  ]);
  const from = (address: string) => ({ headers: { "x-forwarded-for": address } });
  t.has(await get("/", from("192.0.2.1")), { status: 403 });
  t.has(await http2Request(await openSession(t, port)), { headers: { ":status": 403 } });
  t.has(await get("/near/../x"), { status: 403 });
  t.has(await get("/far", from("192.0.2.1, 198.51.100.1")), { status: 403 });
  t.equal(engine.stats().requests, 0);
  t.has(await get("/near"), { status: 200 });
  t.has(await get("/far", from("::ffff:192.0.2.1")), { status: 200 });

  const challenges = { http: [{ token: "abc", answer: "abc.key" }], alpn: [] };
  engine.setKeys({ ...keys, challenges });
  t.has(await get("/.well-known/acme-challenge/abc"), { status: 200 });
  t.has(await get("/.well-known/acme-challenge/other"), { status: 403 });
});

t.test("no spelling of a restricted host or path reaches an open route", async (t) => {
  const router = new HostRouter([
    { host: "", path: "/", value: "open" },
    { host: "*.test", path: "/", value: "open" },
    { host: "a.test", path: "/admin", options: { allow }, value: "restricted" },
    { host: "a.test", path: "/metrics", isExact: true, options: { allow }, value: "restricted" },
  ]);
  const isOpen = (host: string, path: string) => {
    const match = router.match(host, path);
    return match?.value === "open" && match.normalized?.refusal === undefined;
  };
  for (const host of ["A.TEST.:80", "a.test..", "%61.test", "b.test,a.test", "b.test:a.test"])
    t.notOk(isOpen(host, "/admin"), host);
  for (const path of ["/ADMIN", "//admin", "/admin;x", "/Metrics", "/metrics/", "/metrics;x"])
    t.notOk(isOpen("a.test", path), path);
  t.ok(isOpen("a.test:80", "/metrics/more"));
  t.ok(isOpen("[::1]:80", "/admin"));
});

t.test("published TCP ports check the client's address, also the proxy's own ports", async (t) => {
  const [own, httpPort, httpsPort] = [await freePort(), await freePort(), await freePort()];
  const ports = [own, httpPort, httpsPort];
  const settings = {
    httpPort,
    httpsPort,
    proxyProtocolPorts: ports,
    trustedProxies: ["127.0.0.1"],
  };
  const { route, replica } = await startMiddlewareHarness(t, [{}], settings);
  const endpoint = local("a", replica.port);
  const hostRoutes = [{ ...hostRoute("a.test", endpoint), options: { allow: ["198.51.100.1"] } }];
  const ask = (port: number, source: string, host = "b.test") =>
    exchangeRaw(port, `PROXY TCP4 ${source} 127.0.0.1 1 80\r\n${request(host)}`);
  for (const protocol of ["auto", "http", "tcp"] as const) {
    const publishedPorts = ports.map((port) => ({
      ...published(port, [endpoint], protocol),
      allow,
    }));
    await route({ publishedPorts, hostRoutes });
    for (const port of ports) {
      t.match(await ask(port, "192.0.2.1"), "200 OK");
      t.notMatch(await ask(port, "198.51.100.1"), "200 OK");
    }
  }
  t.match(await ask(httpPort, "198.51.100.1", "a.test"), "200 OK", "a route has its own list");
  t.match(await ask(httpPort, "192.0.2.1", "a.test"), "403 Forbidden");
});

t.test("a published UDP port drops the datagrams of other clients", async (t) => {
  const host = "127.0.0.1";
  const port = await freePort();
  const first = Promise.withResolvers<string>();
  using listener = new PortRangeListener(
    { protocol: "udp", host, port, target: 53, count: 1, service: web, to: host, allow: [host] },
    {
      onPublishedDatagram: ({ from }) => first.resolve(from.address),
      onPublishedConnection: (socket) => socket.destroy(),
    },
  );
  await listener.open();
  for (const source of ["127.0.0.2", host]) {
    await using client = createSocket("udp4").bind(0, source);
    await once(client, "listening");
    await new Promise((resolve) => client.send("x", port, host, resolve));
  }
  t.equal(await first.promise, host);
});

t.test("every share of a weighted route is restricted", async (t) => {
  const shared = { allow, forwardAuth: { url: "http://auth" }, trustedProxies: ["private"] };
  const authenticator = backend(local("auth", 1));
  const canary = { service: serviceKey("shop", "canary"), endpoints: [] };
  const [first] = mergeHostRoutes([
    { ...hostRoute("a.test"), backend: canary, options: { weight: 1 } },
    { ...hostRoute("a.test"), authenticator, options: { weight: 9, ...shared } },
  ]);
  t.strictSame(first?.options, { weight: 1, ...shared });
  t.equal(first?.authenticator, authenticator);
});
