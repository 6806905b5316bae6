import { connect, createServer, type Socket } from "node:net";
import t, { type Test } from "tap";
import { Tally } from "../../../../src/lib/stats/index.ts";
import { Balancer } from "../../../../src/proxy/balancer/balancer.ts";
import type { Endpoint } from "../../../../src/proxy/index.ts";
import { serveHttp } from "../../../../src/proxy/io/listeners/published-port.ts";
import { LocalUsage } from "../../../../src/proxy/io/upstream/local-usage.ts";
import { UpstreamEndpoint } from "../../../../src/proxy/io/upstream/upstream-endpoint.ts";
import { contextWith } from "../../fixtures/context.ts";
import {
  exchangeRaw,
  freePort,
  lend,
  listen,
  local,
  published,
  remote,
  startBackend,
  startRig,
  startTcpServer,
  until,
  web,
} from "../../fixtures/rig.ts";

/** Publishes one replica twice: from its own node, and by way of another one. */
async function publishTwice(t: Test, replica: number, appProtocol?: "tcp") {
  const [own, other] = [await startRig(t, "n1"), await startRig(t, "n2")];
  const [near, far] = [await freePort(), await freePort()];
  await own.route({
    publishedPorts: [published(near, [local("a", replica)], appProtocol)],
    local: [lend("a", replica)],
  });
  const endpoint = remote("a", "n1", own.configuration.edgePort);
  await other.route({ publishedPorts: [published(far, [endpoint], appProtocol)] });
  return [
    ["on its own node", near],
    ["by way of another node", far],
  ] as const;
}

/** Sends `head`, then one piece after another until something comes back or the connection ends. */
async function sendUntilAnswered(port: number, head: string): Promise<string> {
  const socket = connect(port, "127.0.0.1");
  const { promise, resolve } = Promise.withResolvers<string>();
  let received = "";
  socket.on("data", (chunk: Buffer) => {
    received += chunk.toString("latin1");
  });
  socket.on("error", (error) => resolve(`${received}${error.message}`));
  socket.on("end", () => resolve(received));
  const piece = Buffer.alloc(100_000);
  const sendOn = () => {
    if (socket.writable && received === "") socket.write(piece, sendOn);
  };
  socket.write(head, sendOn);
  return await promise.finally(() => socket.destroy());
}

/** Answers what comes first, and closes with all that follows unread. */
function startRefusing(t: Test, answer: string): Promise<number> {
  return startTcpServer(t, (socket) => {
    socket.once("data", () => {
      socket.pause();
      socket.write(answer, () => socket.destroy());
    });
  });
}

t.test("an upload that is refused at once hears so, and that the connection ends", async (t) => {
  const answer = "HTTP/1.1 413 Content Too Large\r\nContent-Length: 8\r\n\r\ntoo long";
  const head = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000000\r\n\r\n";
  for (const [way, port] of await publishTwice(t, await startRefusing(t, answer))) {
    for (let i = 0; i < 5; i += 1) {
      const received = await sendUntilAnswered(port, head);
      t.match(received, /^HTTP\/1\.1 413 .*\r\nConnection: close\r\n\r\ntoo long$/s, way);
    }
  }
});

t.test("what a server says last reaches a client of plain TCP that still sends", async (t) => {
  const replica = await startRefusing(t, "quota exceeded");
  for (const [way, port] of await publishTwice(t, replica, "tcp")) {
    for (let i = 0; i < 5; i += 1) {
      t.equal(await sendUntilAnswered(port, "store"), "quota exceeded", way);
    }
  }
});

t.test("what a server says last reaches the client of an upgraded connection", async (t) => {
  const upgrade = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n";
  const head = "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n";
  for (const [way, port] of await publishTwice(t, await startRefusing(t, `${upgrade}bye`))) {
    t.equal(await sendUntilAnswered(port, head), `${upgrade}bye`, way);
  }
});

t.test("a client that sends for ever to a server that has gone is hung up on", async (t) => {
  const rig = await startRig(t);
  const replica = await startRefusing(t, "bye");
  const port = await freePort();
  await rig.route({ publishedPorts: [published(port, [local("a", replica)], "tcp")] });
  const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
  let isClosed = false;
  socket.on("error", () => undefined);
  socket.on("close", () => {
    isClosed = true;
  });
  socket.resume();
  const sending = setInterval(() => socket.write("log line\n"), 10);
  t.teardown(() => clearInterval(sending));
  await until(() => isClosed, "it learns that nobody takes what it sends");
});

/** One HTTP connection whose clock the test moves. */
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
  const backend = { service: web, balancer, listenBalancer: balancer, tally: new Tally() };
  const context = contextWith({ nowMs, usage });
  return { client, socket, connection: serveHttp(socket, () => ({ backend }), context) };
}

t.test("the end of the last answer waits as long as the client reads", async (t) => {
  const body = "x".repeat(12_000);
  const { port } = await startBackend(t, body);
  let nowMs = 0;
  const { client, socket, connection } = await serveSlowly(t, [local("a", port)], () => nowMs);
  const get = (more: string) => `GET / HTTP/1.1\r\nHost: a\r\n${more}\r\n`;
  const count = 2_000;
  // More than the kernel keeps for a client that does not read yet.
  client.pause();
  client.write(get("").repeat(count - 1) + get("Connection: close\r\n"));
  await until(() => socket.writableNeedDrain, "the answers pile up");
  t.ok(socket.writableLength < 100_000, "and further requests wait");
  nowMs = 60_000;
  connection.checkDeadline(nowMs);
  let received = 0;
  client.on("data", (chunk: Buffer) => {
    received += chunk.length;
  });
  client.resume();
  await until(() => socket.destroyed, "both sides have ended");
  t.ok(received > count * body.length, `${received} octets`);
});

t.test("a client that reads nothing for two minutes is given up", async (t) => {
  const { port } = await startBackend(t, "x".repeat(12_000));
  const { client, socket, connection } = await serveSlowly(t, [local("a", port)], () => 0);
  client.pause();
  const last = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
  client.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n".repeat(2_000) + last);
  await until(() => socket.writableNeedDrain, "the answers pile up");
  connection.checkDeadline(119_999);
  t.notOk(socket.destroyed);
  connection.checkDeadline(120_000);
  t.ok(socket.destroyed);
});

t.test("an answer that broke off where only its connection tells its end is reset", async (t) => {
  const rig = await startRig(t);
  const replica = await startTcpServer(t, (socket) =>
    socket.once("data", () =>
      socket.write("HTTP/1.1 200 OK\r\n\r\nhalf", () => socket.resetAndDestroy()),
    ),
  );
  const port = await freePort();
  await rig.route({ publishedPorts: [published(port, [local("a", replica)])] });
  const { promise, resolve } = Promise.withResolvers<string | undefined>();
  const socket = connect(port, "127.0.0.1");
  socket.on("error", (error: NodeJS.ErrnoException) => resolve(error.code));
  socket.on("end", () => resolve("the end"));
  socket.resume().write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  t.equal(await promise, "ECONNRESET");
});

t.test("a port that goes away ends each connection with an answer that says so", async (t) => {
  const rig = await startRig(t);
  const { promise: asked, resolve: ask } = Promise.withResolvers<() => void>();
  const replica = await startTcpServer(t, (socket) =>
    socket.once("data", () => {
      socket.write("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nbe");
      ask(() => socket.write("gun"));
    }),
  );
  const [port, other] = [await freePort(), await freePort()];
  const routes = [published(port, [local("a", replica)]), published(other, [])];
  await rig.route({ publishedPorts: routes });
  const socket = connect(port, "127.0.0.1");
  let received = "";
  socket.on("data", (chunk: Buffer) => {
    received += chunk.toString("latin1");
  });
  const ended = new Promise((resolve) => socket.once("end", resolve));
  socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  const finish = await asked;
  await until(() => received.endsWith("be"), "the answer has begun without a word of the end");
  await rig.route({ publishedPorts: routes.slice(1) });
  finish();
  await until(() => received.endsWith("begun"), "it is completed");
  received = "";
  socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  await ended;
  t.match(received, /^HTTP\/1\.1 404 .*\r\nConnection: close\r\n/s, "the next one says it");
});

t.test("a whole request whose client then ends its side is answered", async (t) => {
  const rig = await startRig(t);
  const { port: replica } = await startBackend(t, "a", (request, response) => {
    request.pipe(response);
  });
  const port = await freePort();
  await rig.route({ publishedPorts: [published(port, [local("a", replica)], "http")] });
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
