import { randomBytes } from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { EventEmitter, once } from "node:events";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { constants, type ServerHttp2Stream } from "node:http2";
import { createServer } from "node:net";
import { text } from "node:stream/consumers";
import { gunzipSync } from "node:zlib";
import t, { type Test } from "tap";
import { taskId } from "../../../../src/lib/index.ts";
import { hasWhole } from "../../../match-whole.ts";
import { fieldsFrame, flags, frame } from "../../fixtures/frames.ts";
import {
  exchangeRaw,
  freePort,
  listen,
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
import {
  collectStream,
  h2cRoute,
  http2Request,
  openSession,
  startH2cServer,
} from "../../fixtures/http2.ts";
import { hostRoute, startTlsHarness } from "../../fixtures/tls-harness.ts";

const large = randomBytes(1_200_000).toString("latin1");
const post = { ":authority": "a.test", ":method": "POST" };

async function startProxyFor(t: Test, replicaPort: number) {
  const harness = await startTlsHarness(t, [hostRoute("a.test", local("a", replicaPort))]);
  return { ...harness, session: await openSession(t, harness.port) };
}

const startWithHttp1Replica = async (t: Test, handler: RequestListener) =>
  await startProxyFor(t, (await startBackend(t, "a", handler)).port);

/** Starts a replica whose requests the test answers itself. */
async function startManualReplica(t: Test) {
  const events = new EventEmitter();
  const harness = await startWithHttp1Replica(t, (...both) => events.emit("request", ...both));
  return {
    ...harness,
    next: async () => (await once(events, "request")) as [IncomingMessage, ServerResponse],
  };
}

t.test("an HTTP/2 request is translated for an HTTP/1 replica", async (t) => {
  const { session, configuration } = await startWithHttp1Replica(
    t,
    ({ headers, url }, response) => {
      response.writeHead(url === "/none" ? 204 : 200, {
        "Set-Cookie": ["a=1", "b=2"],
        ETag: ["1", "2"],
        "X-Word": "\xc3\xa0",
      });
      response.end(Buffer.from(JSON.stringify({ url, ...headers })));
    },
  );
  const { headers, body } = await http2Request(session, {
    ":path": "/p?q",
    cookie: ["c=1", "d=2"],
    "x-forwarded-for": "192.0.2.1",
  });
  hasWhole(t, headers, { ":status": 200, "set-cookie": ["a=1", "b=2"], "x-word": "\xc3\xa0" });
  t.has(JSON.parse(body), {
    url: "/p?q",
    host: "a.test",
    cookie: "c=1; d=2",
    "x-forwarded-for": "127.0.0.1",
    "x-forwarded-proto": "https",
  });
  for (const [request, status] of [
    [{ ":method": "HEAD" }, 200],
    [{ ":path": "/none" }, 204],
    [{ ":authority": "b.test" }, 404],
    [{ host: "b.test" }, 400],
    [{ long: "x".repeat(40_000) }, 431],
  ] as const)
    t.has(await http2Request(session, request), { headers: { ":status": status }, code: 0 });
  const plain = await openSession(t, configuration.httpPort, "http");
  t.match(
    (await http2Request(plain)).body,
    '"x-forwarded-proto":"http"',
    "prior knowledge works without TLS",
  );
});

t.test("bodies of any size pass both ways, with and without a length", async (t) => {
  const { session } = await startWithHttp1Replica(t, (request, response) => request.pipe(response));
  for (const body of ["", "short", large]) {
    const both = await Promise.all(
      [{}, { "content-length": body.length }].map((fields) => http2Request(session, fields, body)),
    );
    t.ok(
      both.every((each) => each.body === body && each.code === 0),
      `${body.length} bytes`,
    );
  }
});

t.test("trailers pass between all HTTP versions, except forbidden fields", async (t) => {
  const old = await startBackend(t, "a", async (request, response) => {
    response.write(await text(request));
    response.addTrailers({ seen: Object.keys(request.trailers).join() });
    response.end();
  });
  const h2c = await startH2cServer(t, (stream) => {
    stream.on("trailers", (trailers) =>
      stream.on("wantTrailers", () => stream.sendTrailers({ seen: Object.keys(trailers).join() })),
    );
    stream.respond({}, { waitForTrailers: true });
    stream.pipe(stream);
  });
  const { session, route, configuration } = await startProxyFor(t, old.port);
  for (const each of [hostRoute("a.test", local("a", old.port)), h2cRoute(local("b", h2c))]) {
    await route({ hostRoutes: [each] });
    const stream = session.request(post, { waitForTrailers: true }).end("body");
    stream.on("wantTrailers", () => stream.sendTrailers({ sum: "1", "x-real-ip": "192.0.2.1" }));
    t.has(await collectStream(stream), { body: "body", trailers: { seen: "sum" } });
    const request =
      "POST / HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nbody\r\n0\r\nX_Real_IP: 1\r\nSum: 1\r\nHost: b\r\n\r\n";
    t.match(
      await exchangeRaw(configuration.httpPort, request),
      /\r\nbody\r\n0\r\nseen: sum\r\n\r\n$/,
    );
  }
});

t.test("truncation and resets propagate in both directions", async (t) => {
  const { session, next, engine } = await startManualReplica(t);
  const broken = session.request({ ":authority": "a.test" });
  const result = collectStream(broken);
  const [, response] = await next();
  response.write("half");
  await once(broken, "data");
  response.destroy();
  t.has(await result, { code: constants.NGHTTP2_INTERNAL_ERROR });
  for (const code of [constants.NGHTTP2_CANCEL, constants.NGHTTP2_NO_ERROR, undefined]) {
    const upload = session.request(post, { waitForTrailers: true }).on("error", () => undefined);
    upload.write("half");
    const [request] = await next();
    if (code === undefined) session.destroy();
    else upload.close(code);
    await t.rejects(text(request), { code: "ECONNRESET" }, `reset with ${code}`);
  }
  t.equal(engine.inUse(taskId("a")), 0);
  await until(() => engine.stats().connections === 0, "the connection is closed");
});

t.test("a stopping proxy sends GOAWAY and finishes its streams", async (t) => {
  const { session, next, engine } = await startManualReplica(t);
  const result = http2Request(session);
  const [, response] = await next();
  const [[code], { ended }] = await Promise.all([once(session, "goaway"), engine.close()]);
  t.equal(code, 0);
  response.end("last");
  t.has(await result, { body: "last", code: 0 });
  await ended;
  t.equal(engine.stats().connections, 0);
});

t.test("an extended CONNECT becomes a WebSocket upgrade to the replica", async (t) => {
  const port = await startTcpServer(t, (socket) =>
    socket.once("data", (head) => {
      const isUpgrade = /^GET \/ws .*sec-websocket-key: \S{22}==\r.*upgrade: websocket/is.test(
        `${head}`,
      );
      socket.write(
        isUpgrade
          ? "HTTP/1.1 101 Yes\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello "
          : "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
      );
      socket.pipe(socket);
    }),
  );
  const { session } = await startProxyFor(t, port);
  const connect = { ":method": "CONNECT", ":protocol": "websocket", ":path": "/ws" };
  const { headers, body, code } = await http2Request(session, connect, large);
  t.strictSame([headers[":status"], body === `hello ${large}`, code], [200, true, 0]);
  t.has(await http2Request(session, { ...connect, ":path": "/" }, ""), {
    headers: { ":status": 502 },
  });
  t.has(await http2Request(session, { ":method": "CONNECT" }, ""), { headers: { ":status": 405 } });
});

t.test("clients of all HTTP versions share one connection to a remote h2c replica", async (t) => {
  const sessions = new Set<unknown>();
  const port = await startH2cServer(t, (stream) => {
    sessions.add(stream.session);
    stream.respond();
    stream.pipe(stream);
  });
  const owner = await startProxyHarness(t, "n2");
  await owner.route({ local: [tunnelTarget("a", port)] });
  const harness = await startTlsHarness(t, [
    h2cRoute(remote("a", "n2", owner.configuration.edgePort)),
  ]);
  const { httpPort } = harness.configuration;
  const session = await openSession(t, harness.port);
  const responses = await Promise.all(
    ["a", "b", large].map(async (body) => (await http2Request(session, {}, body)).body === body),
  );
  t.strictSame(responses, [true, true, true]);
  const { body } = await sendRequest(httpPort, {
    host: "a.test",
    method: "PUT",
    body: Buffer.from(large),
  });
  t.ok(`${body}` === large);
  t.match(
    await exchangeRaw(httpPort, "POST / HTTP/1.0\r\nHost: a.test\r\nContent-Length: 3\r\n\r\nold"),
    /\r\n\r\nold$/,
  );
  t.equal(sessions.size, 1);
  await harness.route({});
  await until(() => owner.engine.inUse(taskId("a")) === 0, "the replica is not in use");
});

t.test("streams that a replica's GOAWAY refuses are replayed", async (t) => {
  const bodies: string[] = [];
  const port = await startH2cServer(t, (stream) => {
    stream.session?.close();
    stream.on("data", (data) => bodies.push(`${data}`)).pipe(stream);
  });
  const session = await openSession(
    t,
    (await startTlsHarness(t, [h2cRoute(local("a", port))])).port,
  );
  const responses = await Promise.all(["a", "b"].map((body) => http2Request(session, {}, body)));
  t.strictSame(
    responses.map(({ body }) => body),
    ["a", "b"],
  );
  t.strictSame(bodies.sort(), ["a", "b"], "each request is processed once");
});

t.test("a replica that is declared h2c but is not gives a descriptive 502", async (t) => {
  const { port } = await startBackend(t, "a");
  const session = await openSession(
    t,
    (await startTlsHarness(t, [h2cRoute(local("a", port))])).port,
  );
  t.match(await http2Request(session), {
    headers: { ":status": 502 },
    body: /shop\/web.*does not support cleartext HTTP\/2/,
  });
});

t.test(
  "published ports parse h2c only if declared, and ingress hosts do not capture a service's traffic",
  async (t) => {
    const replica = local(
      "s",
      await startH2cServer(t, (stream, headers) => stream.end(`${headers["x-forwarded-for"]}`)),
    );
    const { port, route, configuration } = await startTlsHarness(t, []);
    const [read, unread] = [await freePort(), await freePort()];
    await route({
      hostRoutes: [hostRoute("a.test")],
      publishedPorts: [
        ...[unread, port, configuration.httpPort].map((each) => published(each, [replica], "tcp")),
        { port: read, appProtocol: "tcp", readsHttp2: true, backend: h2cRoute(replica).backend },
      ],
    });
    const other = async (at: number, scheme = "http") =>
      await http2Request(await openSession(t, at, scheme), { ":authority": "unrouted.test" });
    t.has(await other(unread), { body: "undefined" });
    t.has(await other(read), { body: "127.0.0.1" });
    t.has(await other(configuration.httpPort), { body: "127.0.0.1" });
    t.has(await other(port, "https"), { headers: { ":status": 421 } });
  },
);

t.test("a slow client gets the whole response after the replica has closed", async (t) => {
  const response = Buffer.concat([
    frame("settings", 0),
    frame("settings", 0, undefined, flags.acknowledged),
    fieldsFrame(1, { ":status": "200" }, flags.endHeaders),
    ...Array.from({ length: 25 }, () => frame("data", 1, Buffer.alloc(10_000))),
    frame("data", 1, undefined, flags.endStream),
  ]);
  const gone = Promise.withResolvers();
  const port = await startTcpServer(t, (socket) =>
    socket.once("data", () => socket.end(response)).on("close", gone.resolve),
  );
  const session = await openSession(
    t,
    (await startTlsHarness(t, [h2cRoute(local("a", port))])).port,
  );
  const stream = session.request({ ":authority": "a.test" }).pause();
  const result = collectStream(stream);
  await gone.promise;
  stream.resume();
  const { body, code } = await result;
  t.strictSame([body.length, code], [250_000, 0]);
});

t.test("middleware applies to HTTP/2 requests and h2c responses", async (t) => {
  const port = await startH2cServer(t, (stream, headers) => {
    stream.resume().on("end", () => {
      if (stream.destroyed) return;
      stream.respond({ "content-type": "text/plain" });
      stream.end(headers[":path"]?.repeat(1_000));
    });
  });
  const options = { stripsPrefix: true, compresses: true, maxBodyBytes: 10 } as const;
  const harness = await startTlsHarness(t, [
    { ...h2cRoute(local("a", port)), path: "/api", options },
  ]);
  const session = await openSession(t, harness.port);
  const { body } = await http2Request(session, { ":path": "/api/x", "accept-encoding": "gzip" });
  t.equal(`${gunzipSync(Buffer.from(body, "latin1"))}`, "/x".repeat(1_000));
  t.has(await http2Request(session, { ":path": "/api" }, "more than ten"), {
    headers: { ":status": 413 },
  });
});

t.test("a malformed response header does not break the client's session", async (t) => {
  const lines = ["A B: 1", "A : 1", "A: 1\r\n b", "none", ":status: 1", "A: \0", "Ä: 1", "TE: a"];
  const left = [...lines];
  const port = await startTcpServer(t, (socket) =>
    socket.once("data", () => socket.end(`HTTP/1.0 200 OK\r\n${left.shift()}\r\n\r\nbody`)),
  );
  const { session } = await startProxyFor(t, port);
  for (const line of lines)
    t.match(await http2Request(session), { body: /^(body$|502)/, code: 0 }, JSON.stringify(line));
});

t.test(
  "an h2c session gets no new streams once its replica is silent and refuses connections",
  async (t) => {
    const server = createServer();
    const silent = local("a", await listen(server));
    const harness = await startTlsHarness(t, [h2cRoute(silent)]);
    const session = await openSession(t, harness.port);
    void http2Request(session, {}, "lost");
    const [socket] = await once(server, "connection");
    t.teardown(() => socket.destroy());
    await once(
      socket.on("error", () => undefined),
      "data",
    );
    server.close();
    const now = performance.now.bind(performance);
    t.capture(performance, "now", () => now() + 1_000);
    t.match(await http2Request(session, {}, "unsent"), {
      body: /No replica .* accepted a connection/,
    });
  },
);

t.test("a closed stream retains neither its request nor its response", async (t) => {
  const { session } = await startWithHttp1Replica(t, (_request, response) => response.end("ok"));
  const closed = Promise.withResolvers<ServerHttp2Stream>();
  const onCreated = (message: unknown) => {
    const { stream } = message as { stream: ServerHttp2Stream };
    stream.once("close", () => closed.resolve(stream));
  };
  subscribe("http2.server.stream.created", onCreated);
  t.teardown(() => unsubscribe("http2.server.stream.created", onCreated));

  t.has(await http2Request(session), { headers: { "content-length": "2" }, body: "ok" });
  const stream = await closed.promise;
  t.equal(stream.listenerCount("drain"), 0);
  t.equal(stream.listenerCount("close"), 0);
  t.same(Object.keys(stream.sentHeaders), []);
});
