import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type ConnectionOptions, connect as connectTls, TLSSocket } from "node:tls";
import t from "tap";
import { clientHandshakesMax } from "../../../../src/proxy/io/limits.ts";
import { matchWhole } from "../../../match-whole.ts";
import { notLong } from "../../../tier.ts";
import {
  authority,
  exchangeRaw,
  freePort,
  listen,
  local,
  published,
  sendRequest,
  shortDirectory,
  startBackend,
  startTcpServer,
  web,
} from "../../fixtures/harness.ts";
import {
  hostRoute,
  keys,
  startTlsHarness,
  tlsClientOptions,
  tlsHandshake,
} from "../../fixtures/tls-harness.ts";

const replica = await startBackend(t, "a", ({ headers }, response) =>
  response.end(`${headers["x-forwarded-proto"]} ${headers["x-forwarded-for"]}`),
);
const hostRoutes = ["a.test", "*.w.test", "bare.test"].map((host) =>
  hostRoute(host, local("a", replica.port)),
);
const expectedBody = "https 127.0.0.1";

async function getOver(socket: TLSSocket): Promise<string | undefined> {
  socket.write("GET / HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\n\r\n");
  return (await text(socket)).split("\r\n\r\n").at(-1);
}

/** Returns the body or the error code. */
const get = (port: number, options?: ConnectionOptions) =>
  tlsHandshake(port, options).then(getOver, ({ code }) => code);
const presents = (socket: TLSSocket, { chainPem }: { readonly chainPem: string }) =>
  socket.getPeerCertificate().fingerprint === new X509Certificate(chainPem).fingerprint;

t.test("only routed names with a certificate are served, over TLS 1.2 and 1.3", async (t) => {
  const { port } = await startTlsHarness(t, hostRoutes);
  t.equal(await get(port, { minVersion: "TLSv1.3" }), expectedBody);
  t.equal(await get(port, { maxVersion: "TLSv1.2", servername: "X.w.test" }), expectedBody);
  t.match(
    await get(port, { maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES128-SHA" }),
    /HANDSHAKE_FAILURE/,
  );
  for (const servername of ["", "x.y.w.test", "bare.test", "unrouted.test"])
    t.match(await get(port, { servername }), /UNRECOGNIZED_NAME/, servername);
  t.match(await exchangeRaw(port, "GET / HTTP/1.1\r\n\r\n"), /^HTTP\/1.1 400.*https:/s);
});

const hasIpv6 = networkInterfaces()["lo"]?.some(({ address }) => address === "::1");
t.test("HTTPS is served over IPv6", { skip: !hasIpv6 && "no IPv6 here" }, async (t) => {
  const { port } = await startTlsHarness(t, hostRoutes, { isEverywhere: true });
  t.equal(await get(port, { host: "::1" }), "https ::1");
});

t.test("a TLS session resumes on another node with the same ticket keys", async (t) => {
  const [one, other] = [await startTlsHarness(t, hostRoutes), await startTlsHarness(t, hostRoutes)];
  for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
    const first = connectTls({ ...tlsClientOptions, port: one.port, maxVersion });
    const [[session]] = await Promise.all([once(first, "session"), getOver(first)]);
    for (const ticketKeys of [keys.ticketKeys, Buffer.alloc(48, 8)]) {
      other.engine.setKeys({ ...keys, ticketKeys });
      const second = await tlsHandshake(other.port, { session, maxVersion });
      t.equal(second.isSessionReused(), ticketKeys === keys.ticketKeys, maxVersion);
      t.equal(await getOver(second), expectedBody);
    }
  }
});

t.test(
  "a new certificate applies immediately, keeps open connections, and tolerates a bad one",
  async (t) => {
    const { port, engine } = await startTlsHarness(t, hostRoutes);
    const open = await tlsHandshake(port);
    const renewed = await authority.issueFor("a.test");
    engine.setKeys({
      ...keys,
      certificates: [renewed, { ...renewed, names: ["bare.test"], keyPem: "none" }],
    });
    t.match(await get(port, { servername: "bare.test" }), /UNRECOGNIZED_NAME/);
    t.ok(presents(await tlsHandshake(port), renewed));
    t.equal(await getOver(open), expectedBody);
  },
);

t.test("ACME challenge responses are served only for challenge requests", async (t) => {
  const { port, engine, configuration } = await startTlsHarness(t, hostRoutes);
  const challenge = { ...(await authority.issueFor("a.test")), name: "a.test" };
  engine.setKeys({
    ...keys,
    challenges: { http: [{ token: "t", answer: "t.k" }], alpn: [challenge] },
  });
  const issuer = await tlsHandshake(port, { ALPNProtocols: ["acme-tls/1"] });
  t.ok(presents(issuer, challenge));
  t.equal(issuer.alpnProtocol, "acme-tls/1");
  t.notOk(presents(await tlsHandshake(port), challenge));
  const fetchChallenge = async (token: string) =>
    `${(await sendRequest(configuration.httpPort, { host: "a.test", path: `/.well-known/acme-challenge/${token}` })).body}`;
  t.equal(await fetchChallenge("t"), "t.k");
  t.equal(await fetchChallenge("u"), "http 127.0.0.1", "unknown tokens go to the service");
});

t.test("a challenge's certificate stands in while its name has no other", async (t) => {
  const { port, engine } = await startTlsHarness(t, hostRoutes);
  const servername = "bare.test";
  const challenge = { ...(await authority.issueFor(servername)), name: servername };
  engine.setKeys({ ...keys, challenges: { http: [], alpn: [challenge] } });
  t.ok(presents(await tlsHandshake(port, { servername }), challenge));
  engine.setKeys(keys);
  t.match(await get(port, { servername }), /UNRECOGNIZED_NAME/);
});

t.test("a service that publishes the HTTPS port gets all other names by passthrough", async (t) => {
  const { chainPem: cert, keyPem: key } = await authority.issueFor(
    "b.test",
    "unrouted.test",
    "bare.test",
  );
  const service = await startTcpServer(t, (socket) => {
    const secure = new TLSSocket(socket, { cert, key, isServer: true });
    secure.once("data", () => secure.end("service"));
  });
  const { port, route, engine } = await startTlsHarness(t, []);
  for (const protocol of ["auto", "tcp"] as const) {
    const own = published(port, [local("s", service)], protocol);
    await route({ publishedPorts: [own] });
    const early = connect(port, "127.0.0.1");
    await get(port, { servername: "b.test" });
    await route({ hostRoutes, publishedPorts: [own] });
    t.equal(
      await get(port, { socket: early, servername: "b.test" }),
      "service",
      "an open connection survives the change",
    );
    t.equal(await get(port), expectedBody);
    for (const servername of ["b.test", "unrouted.test", "bare.test"])
      t.equal(await get(port, { servername }), "service");
    await route({ hostRoutes, narrowPorts: [{ ...own, address: "127.0.0.1" }] });
    t.equal(await get(port, { servername: "b.test" }), "service");
    t.strictSame(engine.problems, []);
  }
});

t.test("the HTTPS port stays unbound without TLS routes, or for a host mode task", async (t) => {
  const { port, route, engine } = await startTlsHarness(t, []);
  t.equal(await get(port), "ECONNREFUSED");
  await route({ hostRoutes });
  t.equal(await get(port), expectedBody);
  await route({ hostRoutes: hostRoutes.map((each) => ({ ...each, hasNoTls: true })) });
  t.equal(await get(port), "ECONNREFUSED");
  await route({ hostRoutes, httpsPortHolder: web });
  t.equal(await get(port), "ECONNREFUSED");
  matchWhole(t, engine.problems, [{ port, message: /belongs to service shop\/web/ }]);
});

t.test(
  "an HTTPS port that another program held stays ceded until it is configured explicitly",
  async (t) => {
    const other = createServer();
    const httpsPort = await listen(other, "127.0.0.1", await freePort());
    const defaultPort = { httpsPort, httpsLeftPath: join(shortDirectory(t), "left") };
    const first = await startTlsHarness(t, hostRoutes, defaultPort);
    matchWhole(t, first.engine.problems, [{ message: /no longer tries to bind it.*--https-port/ }]);
    await once(other.close(), "close");
    await first.route({ hostRoutes });
    await startTlsHarness(t, hostRoutes, defaultPort);
    t.equal(await get(httpsPort), "ECONNREFUSED", "neither this proxy nor the next binds it");
    await startTlsHarness(t, hostRoutes, { httpsPort });
    t.equal(await get(httpsPort), expectedBody);
  },
);

t.test("a client without SNI gets the certificate of a routed IP address", async (t) => {
  const { port, engine } = await startTlsHarness(t, [hostRoute("127.0.0.1")]);
  const own = await authority.issueFor("127.0.0.1");
  engine.setKeys({ ...keys, certificates: [own] });
  t.ok(presents(await tlsHandshake(port, { servername: "", rejectUnauthorized: false }), own));
});

t.test("stalled handshakes are evicted for new ones", { skip: notLong ?? false }, async (t) => {
  const { port, engine } = await startTlsHarness(t, hostRoutes);
  const received = Promise.withResolvers<Buffer>();
  const listener = await startTcpServer(t, (socket) => socket.once("data", received.resolve));
  const client = connectTls({ ...tlsClientOptions, port: listener });
  const hello = await received.promise;
  client.destroy();
  // Freeze the clock, so that no handshake times out.
  t.capture(performance, "now", () => 0);
  for (let i = 0; i < clientHandshakesMax + 100; i += 1) {
    const socket = connect(port, "127.0.0.1");
    socket.write(hello);
    await once(socket, "data");
  }
  t.equal(await get(port), expectedBody);
  t.ok(engine.stats().connections <= clientHandshakesMax);
});
