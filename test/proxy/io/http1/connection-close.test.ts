import { connect, createServer, type Socket } from "node:net";
import t, { type Test } from "tap";
import { RequestHistogram } from "../../../../src/lib/stats/index.ts";
import { Balancer } from "../../../../src/proxy/balancer/balancer.ts";
import type { Endpoint } from "../../../../src/proxy/index.ts";
import { serveHttp } from "../../../../src/proxy/io/listeners/published-port.ts";
import { LocalUsage } from "../../../../src/proxy/io/upstream/local-usage.ts";
import { UpstreamEndpoint } from "../../../../src/proxy/io/upstream/upstream-endpoint.ts";
import { createProxyContext } from "../../fixtures/context.ts";
import {
  exchangeRaw,
  freePort,
  listen,
  local,
  published,
  remote,
  startBackend,
  startProxyHarness,
  startTcpServer,
  tunnelTarget,
  until,
  web,
} from "../../fixtures/harness.ts";

/** Publishes one replica on its own node and on another. */
async function publishTwice(t: Test, replica: number, appProtocol?: "tcp") {
  const [own, other] = [await startProxyHarness(t, "n1"), await startProxyHarness(t, "n2")];
  const [near, far] = [await freePort(), await freePort()];
  await own.route({
    publishedPorts: [published(near, [local("a", replica)], appProtocol)],
    local: [tunnelTarget("a", replica)],
  });
  const endpoint = remote("a", "n1", own.configuration.edgePort);
  await other.route({ publishedPorts: [published(far, [endpoint], appProtocol)] });
  return [
    ["on its own node", near],
    ["through another node", far],
  ] as const;
}

/** Sends `head`, then more data until a response arrives or the connection ends. */
async function sendUntilResponse(port: number, head: string): Promise<string> {
  const socket = connect(port, "127.0.0.1");
  const { promise, resolve } = Promise.withResolvers<string>();
  let received = "";
  socket.on("data", (chunk: Buffer) => {
    received += chunk.toString("latin1");
  });
  socket.on("error", (error) => resolve(`${received}${error.message}`));
  socket.on("end", () => resolve(received));
  const chunk = Buffer.alloc(100_000);
  const sendMore = () => {
    if (socket.writable && received === "") socket.write(chunk, sendMore);
  };
  socket.write(head, sendMore);
  return await promise.finally(() => socket.destroy());
}

/** Starts a server that responds to the first read and closes with the rest unread. */
function startRefusing(t: Test, response: string): Promise<number> {
  return startTcpServer(t, (socket) => {
    socket.once("data", () => {
      socket.pause();
      socket.write(response, () => socket.destroy());
    });
  });
}

t.test("an early error response reaches a client that is still uploading", async (t) => {
  const response = "HTTP/1.1 413 Content Too Large\r\nContent-Length: 8\r\n\r\ntoo long";
  const head = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000000\r\n\r\n";
  for (const [path, port] of await publishTwice(t, await startRefusing(t, response))) {
    for (let i = 0; i < 5; i += 1) {
      const received = await sendUntilResponse(port, head);
      t.match(received, /^HTTP\/1\.1 413 .*\r\nConnection: close\r\n\r\ntoo long$/s, path);
    }
  }
});

t.test("a server's final data reaches a TCP client that is still sending", async (t) => {
  const replica = await startRefusing(t, "quota exceeded");
  for (const [path, port] of await publishTwice(t, replica, "tcp")) {
    for (let i = 0; i < 5; i += 1) {
      t.equal(await sendUntilResponse(port, "store"), "quota exceeded", path);
    }
  }
});

t.test("a server's final data reaches the client of an upgraded connection", async (t) => {
  const upgrade = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n";
  const head = "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n";
  for (const [path, port] of await publishTwice(t, await startRefusing(t, `${upgrade}bye`))) {
    t.equal(await sendUntilResponse(port, head), `${upgrade}bye`, path);
  }
});

t.test("a client that keeps sending after the server has closed is disconnected", async (t) => {
  const harness = await startProxyHarness(t);
  const replica = await startRefusing(t, "bye");
  const port = await freePort();
  await harness.route({ publishedPorts: [published(port, [local("a", replica)], "tcp")] });
  const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
  let isClosed = false;
  socket.on("error", () => undefined);
  socket.on("close", () => {
    isClosed = true;
  });
  socket.resume();
  const sending = setInterval(() => socket.write("log line\n"), 10);
  t.teardown(() => clearInterval(sending));
  await until(() => isClosed, "the client is disconnected");
});

/** Serves one HTTP connection with a manual clock. */
async function serveSlowly(t: Test, endpoints: readonly Endpoint[], nowMs: () => number) {
  const { promise: accepted, resolve: accept } = Promise.withResolvers<Socket>();
  const server = createServer({ allowHalfOpen: true }, accept);
  t.teardown(() => server.close());
  const client = connect(await listen(server), "127.0.0.1");
  t.teardown(() => client.destroy());
  const socket = await accepted;
  const usage = new LocalUsage();
  const upstreams = endpoints.map((endpoint) => new UpstreamEndpoint(endpoint, usage));
  const balancer = new Balancer(upstreams, 0);
  const backend = {
    service: web,
    balancer,
    sniffBalancer: balancer,
    histogram: new RequestHistogram(),
  };
  const context = createProxyContext({ nowMs, usage });
  return { client, socket, connection: serveHttp(socket, () => ({ backend }), context) };
}

t.test("a slow reader receives all pipelined responses before the close", async (t) => {
  const body = "x".repeat(12_000);
  const { port } = await startBackend(t, body);
  let nowMs = 0;
  const { client, socket, connection } = await serveSlowly(t, [local("a", port)], () => nowMs);
  const get = (more: string) => `GET / HTTP/1.1\r\nHost: a\r\n${more}\r\n`;
  const count = 2_000;
  // Request more than the kernel buffers for a client that is not reading.
  client.pause();
  client.write(get("").repeat(count - 1) + get("Connection: close\r\n"));
  await until(() => socket.writableNeedDrain, "responses back up");
  t.ok(socket.writableLength < 100_000, "further requests wait");
  nowMs = 60_000;
  connection.checkDeadline(nowMs);
  let received = 0;
  client.on("data", (chunk: Buffer) => {
    received += chunk.length;
  });
  client.resume();
  await until(() => socket.destroyed, "both sides have ended");
  t.ok(received > count * body.length, `${received} bytes`);
});

t.test("a client that reads nothing for two minutes is disconnected", async (t) => {
  const { port } = await startBackend(t, "x".repeat(12_000));
  const { client, socket, connection } = await serveSlowly(t, [local("a", port)], () => 0);
  client.pause();
  const last = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
  client.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n".repeat(2_000) + last);
  await until(() => socket.writableNeedDrain, "responses back up");
  connection.checkDeadline(119_999);
  t.notOk(socket.destroyed);
  connection.checkDeadline(120_000);
  t.ok(socket.destroyed);
});

t.test("a truncated close-delimited response resets the client connection", async (t) => {
  const harness = await startProxyHarness(t);
  const replica = await startTcpServer(t, (socket) =>
    socket.once("data", () =>
      socket.write("HTTP/1.1 200 OK\r\n\r\nhalf", () => socket.resetAndDestroy()),
    ),
  );
  const port = await freePort();
  await harness.route({ publishedPorts: [published(port, [local("a", replica)])] });
  const { promise, resolve } = Promise.withResolvers<string | undefined>();
  const socket = connect(port, "127.0.0.1");
  socket.on("error", (error: NodeJS.ErrnoException) => resolve(error.code));
  socket.on("end", () => resolve("the end"));
  socket.resume().write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  t.equal(await promise, "ECONNRESET");
});

t.test("a removed port ends each connection with a Connection: close response", async (t) => {
  const harness = await startProxyHarness(t);
  const { promise: requested, resolve: onRequest } = Promise.withResolvers<() => void>();
  const replica = await startTcpServer(t, (socket) =>
    socket.once("data", () => {
      socket.write("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nbe");
      onRequest(() => socket.write("gun"));
    }),
  );
  const [port, other] = [await freePort(), await freePort()];
  const routes = [published(port, [local("a", replica)]), published(other, [])];
  await harness.route({ publishedPorts: routes });
  const socket = connect(port, "127.0.0.1");
  let received = "";
  socket.on("data", (chunk: Buffer) => {
    received += chunk.toString("latin1");
  });
  const ended = new Promise((resolve) => socket.once("end", resolve));
  socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  const finish = await requested;
  await until(() => received.endsWith("be"), "a keep-alive response has started");
  await harness.route({ publishedPorts: routes.slice(1) });
  finish();
  await until(() => received.endsWith("begun"), "the response completes");
  received = "";
  socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  await ended;
  t.match(
    received,
    /^HTTP\/1\.1 404 .*\r\nConnection: close\r\n/s,
    "the next response closes the connection",
  );
});

t.test("a client that half-closes after its request gets the response", async (t) => {
  const harness = await startProxyHarness(t);
  const { port: replica } = await startBackend(t, "a", (request, response) => {
    request.pipe(response);
  });
  const port = await freePort();
  await harness.route({ publishedPorts: [published(port, [local("a", replica)], "http")] });
  const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
  let received = "";
  socket.on("data", (chunk: Buffer) => {
    received += chunk.toString("latin1");
  });
  const ended = new Promise((resolve) => socket.once("end", resolve));
  const length = 40_000;
  socket.end(
    `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${length}\r\n\r\n${"x".repeat(length)}`,
  );
  await ended;
  t.ok(received.startsWith("HTTP/1.1 200 ") && received.length > length, received.slice(0, 99));
  t.match(await exchangeRaw(port, "GET / HTTP/1.0\r\n\r\n"), /^HTTP\/1\.1 200 /);
});
