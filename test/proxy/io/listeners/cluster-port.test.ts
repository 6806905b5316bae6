import { randomBytes } from "node:crypto";
import { connect, createServer as createUnixServer } from "node:net";
import { join } from "node:path";
import { createServer as createTlsServer, connect as tlsConnect } from "node:tls";
import t from "tap";
import { nodeId, taskId } from "../../../../src/lib/index.ts";
import { encodePreamble } from "../../../../src/proxy/tunnel-preamble.ts";
import { makeAuthority } from "../../fixtures/certificates.ts";
import {
  authority,
  exchangeRaw,
  freePort,
  listen,
  published,
  remote,
  sendRequest,
  shortDirectory,
  startBackend,
  startProxyHarness,
  startTcpServer,
  tlsExchange,
  tunnelTarget,
  until,
} from "../../fixtures/harness.ts";

const target = 80;

t.test("requests reach remote replicas over reused mTLS tunnels", async (t) => {
  const near = await startProxyHarness(t, "n1");
  const far = await startProxyHarness(t, "n2");
  const replica = await startBackend(t, "far", (request, response) => {
    request.pipe(response);
  });
  await far.route({ local: [tunnelTarget("a", replica.port)] });
  const port = await freePort();
  const { edgePort } = far.configuration;
  await near.route({ publishedPorts: [published(port, [remote("a", "n2", edgePort)])] });
  for (let i = 0; i < 20; i += 1) {
    t.equal((await sendRequest(port, { method: "PUT", body: `${i}` })).body.toString(), `${i}`);
  }
  t.ok(replica.seen.connections <= 2, `${replica.seen.connections} tunnels for 20 requests`);
  const body = randomBytes(6 * 1024 * 1024);
  t.ok((await sendRequest(port, { method: "POST", body })).body.equals(body), "6 MB both ways");
  t.ok(far.engine.inUse(taskId("a")) > 0, "the replica's node counts tunnels");
  await near.route({ publishedPorts: [published(port, [])] });
  await until(() => far.engine.inUse(taskId("a")) === 0, "idle tunnels are closed with the route");
});

t.test("a TCP tunnel supports half-close and server-first protocols", async (t) => {
  const near = await startProxyHarness(t, "n1");
  const far = await startProxyHarness(t, "n2");
  const replica = await startTcpServer(t, (socket) => {
    socket.write("hello ");
    let seen = "";
    socket.on("data", (chunk: Buffer) => {
      seen += chunk.toString();
    });
    socket.on("end", () => socket.end(`you said ${seen}`));
  });
  await far.route({ local: [tunnelTarget("a", replica)] });
  const port = await freePort();
  const endpoints = [remote("a", "n2", far.configuration.edgePort)];
  await near.route({ publishedPorts: [published(port, endpoints, "tcp")] });
  const socket = connect({ port, host: "127.0.0.1" });
  let received = "";
  socket.on("data", (chunk: Buffer) => {
    received += chunk.toString();
  });
  await until(() => received === "hello ", "the greeting arrives");
  socket.end("honk");
  await until(() => received === "hello you said honk", "the server replies after the half-close");
});

t.test("an endpoint that its node does not know or cannot reach is skipped", async (t) => {
  const near = await startProxyHarness(t, "n1");
  const far = await startProxyHarness(t, "n2");
  const replica = await startBackend(t, "good");
  await far.route({
    local: [tunnelTarget("a", replica.port), tunnelTarget("b", await freePort())],
  });
  const port = await freePort();
  const { edgePort } = far.configuration;
  const endpoints = ["a", "b", "c"].map((id) => remote(id, "n2", edgePort));
  await near.route({ publishedPorts: [published(port, endpoints)] });
  for (let i = 0; i < 9; i += 1) {
    t.equal((await sendRequest(port, { method: "POST", body: "x" })).status, 200);
  }
});

t.test("a node with another node's certificate gets no requests", async (t) => {
  const near = await startProxyHarness(t, "n1");
  const far = await startProxyHarness(t, "n2");
  const replica = await startBackend(t, "secret");
  await far.route({ local: [tunnelTarget("a", replica.port)] });
  const port = await freePort();
  const { edgePort } = far.configuration;
  await near.route({ publishedPorts: [published(port, [remote("a", "n3", edgePort)])] });
  t.equal((await sendRequest(port)).status, 502);
  t.equal(replica.seen.requests, 0);
});

t.test("a certificate may identify its node by common name", async (t) => {
  const near = await startProxyHarness(t, "n1");
  const tls = await authority.issue(nodeId("n2"), "common-name");
  const far = await startProxyHarness(t, "n2", { tls });
  const replica = await startBackend(t, "far");
  await far.route({ local: [tunnelTarget("a", replica.port)] });
  const port = await freePort();
  const { edgePort } = far.configuration;
  await near.route({ publishedPorts: [published(port, [remote("a", "n2", edgePort)])] });
  t.equal((await sendRequest(port)).status, 200);
});

t.test("later connections to a node resume the TLS session", async (t) => {
  const reused: boolean[] = [];
  const far = createTlsServer({
    ...(await authority.issue(nodeId("n2"))),
    requestCert: true,
    ALPNProtocols: ["skein-data/3"],
  });
  far.on("secureConnection", (socket) => {
    reused.push(socket.isSessionReused());
    socket.on("error", () => undefined);
    socket.once("data", () => socket.end("\0served"));
  });
  t.teardown(() => far.close());
  const near = await startProxyHarness(t, "n1");
  const port = await freePort();
  const farPort = await listen(far);
  const endpoints = [remote("a", "n2", farPort)];
  await near.route({ publishedPorts: [published(port, endpoints, "tcp")] });
  for (let i = 0; i < 3; i += 1) t.equal(await exchangeRaw(port, ""), "served");
  t.strictSame(reused, [false, true, true]);
  // A session is valid only for the node that it was verified for.
  const other = [remote("a", "n3", farPort)];
  await near.route({ publishedPorts: [published(port, other, "tcp")] });
  t.equal(await exchangeRaw(port, ""), "");
});

t.test("the data path rejects unauthenticated peers", async (t) => {
  const harness = await startProxyHarness(t, "n1");
  const replica = await startBackend(t, "secret");
  await harness.route({ local: [tunnelTarget("a", replica.port)] });
  const { edgePort } = harness.configuration;
  const preamble = encodePreamble({ taskId: taskId("a"), target });
  const data = { ALPNProtocols: ["skein-data/3"] };
  const member = await authority.issue(nodeId("n2"));
  const foreign = await (await makeAuthority("another cluster")).issue(nodeId("n2"));
  t.equal(await tlsExchange(edgePort, preamble, data), "", "without a certificate");
  t.equal(
    await tlsExchange(edgePort, preamble, { ...data, ...foreign }),
    "",
    "with another cluster's certificate",
  );
  t.equal(
    await tlsExchange(edgePort, preamble, { ...data, ...member, maxVersion: "TLSv1.2" }),
    "",
    "with TLS 1.2",
  );
  t.equal(
    await tlsExchange(edgePort, "nonsense", { ...data, ...member }),
    "",
    "without a preamble",
  );
  t.equal(replica.seen.connections, 0);
  const unknown = encodePreamble({ taskId: taskId("zzz"), target });
  t.equal(await tlsExchange(edgePort, unknown, { ...data, ...member }), "\x01", "an unknown task");
  const socket = tlsConnect({ ...data, ...member, port: edgePort, rejectUnauthorized: false });
  t.teardown(() => socket.destroy());
  let received = "";
  socket.on("data", (chunk: Buffer) => {
    received += chunk.toString("latin1");
  });
  socket.write(preamble);
  await until(() => received === "\0", "a member is accepted");
});

t.test("a remote proxy with another cluster's certificate is not trusted", async (t) => {
  const near = await startProxyHarness(t, "n1");
  const tls = await (await makeAuthority("another cluster")).issue(nodeId("n2"));
  const far = await startProxyHarness(t, "n2", { tls });
  const replica = await startBackend(t, "far");
  await far.route({ local: [tunnelTarget("a", replica.port)] });
  const port = await freePort();
  const endpoints = [remote("a", "n2", far.configuration.edgePort)];
  await near.route({ publishedPorts: [published(port, endpoints)] });
  t.equal((await sendRequest(port)).status, 502);
});

t.test("a removed node's tunnels are closed, and new ones are rejected", async (t) => {
  const near = await startProxyHarness(t, "n1");
  const far = await startProxyHarness(t, "n2");
  const replica = await startTcpServer(t, (socket) => socket.write("hello"));
  const local = [tunnelTarget("a", replica)];
  await far.route({ local, removedNodes: [nodeId("n3")] });
  const port = await freePort();
  const endpoints = [remote("a", "n2", far.configuration.edgePort)];
  await near.route({ publishedPorts: [published(port, endpoints, "tcp")] });
  const open = async () => {
    const socket = connect({ port, host: "127.0.0.1" });
    t.teardown(() => socket.destroy());
    socket.on("error", () => undefined);
    let received = "";
    socket.on("data", (chunk: Buffer) => {
      received += chunk.toString();
    });
    let isClosed = false;
    socket.on("close", () => {
      isClosed = true;
    });
    await until(() => received === "hello" || isClosed, "it is served or closed");
    return { isClosed: () => isClosed, received };
  };
  const before = await open();
  t.equal(before.received, "hello", "another node's removal has no effect");
  await far.route({ local, removedNodes: [nodeId("n3"), nodeId("n1")] });
  await until(before.isClosed, "the open tunnel is closed");
  t.equal((await open()).received, "");
  await far.route({ local, removedNodes: [nodeId("n3")] });
  t.equal((await open()).received, "hello", "a rejoined node is accepted");
});

t.test("a proxy without its daemon learns of removals from peers", async (t) => {
  const [n1, n2, n3] = [
    await startProxyHarness(t, "n1"),
    await startProxyHarness(t, "n2"),
    await startProxyHarness(t, "n3"),
  ];
  const toRecipient = ({ configuration: { nodeId, edgePort } }: typeof n1) => ({
    nodeId,
    host: "127.0.0.1",
    port: edgePort,
  });
  const replica = await startBackend(t, "secret");
  const removedReplica = await startBackend(t, "removed");
  const [own, via3] = [await freePort(), await freePort()];
  // Neither n2 nor n3 knows that n3 was removed.
  await n2.route({
    local: [tunnelTarget("a", replica.port)],
    publishedPorts: [published(own, [remote("b", "n3", n3.configuration.edgePort)])],
  });
  await n3.route({
    local: [tunnelTarget("b", removedReplica.port)],
    publishedPorts: [published(via3, [remote("a", "n2", n2.configuration.edgePort)])],
  });
  t.equal((await sendRequest(via3)).body.toString(), "secret");
  t.equal((await sendRequest(own)).body.toString(), "removed");
  // The removed node reports another as removed first.
  await n3.route({ removedNodes: [nodeId("n1")], unattendedNodes: [toRecipient(n2)] });
  await until(() => n2.engine.table?.removedNodes?.length === 1, "the first notice is applied");
  const publishedPorts = [published(via3, [remote("a", "n2", n2.configuration.edgePort)])];
  await n3.route({ publishedPorts });
  await n1.route({ removedNodes: [nodeId("n3")], unattendedNodes: [toRecipient(n2)] });
  await until(() => n2.engine.table?.removedNodes?.length === 2, "the second notice is applied");
  t.equal((await sendRequest(via3)).status, 502, "the removed node reaches no container");
  t.equal((await sendRequest(own)).status, 503, "the removed node gets no requests");
  await n2.route({ local: [tunnelTarget("a", replica.port)] });
  t.equal(
    (await sendRequest(via3)).status,
    200,
    "a new table from the daemon overrides the notices",
  );
});

t.test("removal notices are accepted only from current members", async (t) => {
  const notice = JSON.stringify({ removedNodes: ["n1"] });
  const attended = await startProxyHarness(t, "n1", { isDaemonAttached: true });
  const alone = await startProxyHarness(t, "n1");
  await attended.route({});
  await alone.route({ removedNodes: [nodeId("n3")] });
  const sendNotice = async (harness: typeof alone, tls: object) => {
    const socket = tlsConnect({
      port: harness.configuration.edgePort,
      ALPNProtocols: ["skein-removed/1"],
      rejectUnauthorized: false,
      ...tls,
    });
    let response = "";
    socket.on("data", (chunk: Buffer) => {
      response += chunk.toString("latin1");
    });
    socket.on("error", () => undefined);
    socket.on("secureConnect", () => socket.end(notice));
    await new Promise((resolve) => socket.once("close", resolve));
    return response;
  };
  const member = await authority.issue(nodeId("n2"));
  t.equal(await sendNotice(alone, {}), "", "an unauthenticated peer is rejected");
  t.equal(
    await sendNotice(alone, await authority.issue(nodeId("n3"))),
    "",
    "a removed node is rejected",
  );
  t.strictSame(alone.engine.table?.removedNodes, ["n3"]);
  t.equal(
    await sendNotice(attended, member),
    "\0",
    "a proxy with a daemon confirms without applying",
  );
  t.equal(attended.engine.table?.removedNodes, undefined);
  t.equal(await sendNotice(alone, member), "\0");
  t.strictSame(alone.engine.table?.removedNodes, ["n3", "n1"]);
});

t.test("the cluster port demultiplexes libp2p and the API, and rejects the rest", async (t) => {
  const libp2p = await startTcpServer(t, (socket) => socket.pipe(socket));
  const apiSocketPath = join(shortDirectory(t), "api.sock");
  const api = createUnixServer((socket) => socket.once("data", () => socket.end("from the API")));
  await new Promise<void>((resolve) => api.listen(apiSocketPath, resolve));
  t.teardown(() => api.close());
  const harness = await startProxyHarness(t, "n1", {
    libp2p: { host: "127.0.0.1", port: libp2p },
    apiSocketPath,
    isDaemonAttached: true,
  });
  const { edgePort } = harness.configuration;
  const socket = connect(edgePort, "127.0.0.1");
  let received = "";
  socket.on("data", (chunk: Buffer) => {
    received += chunk.toString("latin1");
  });
  socket.write("\x13/multistream/1.0.0\n");
  await until(() => received === "\x13/multistream/1.0.0\n", "libp2p gets every byte");
  socket.destroy();
  const http = { ALPNProtocols: ["http/1.1"] };
  t.equal(await tlsExchange(edgePort, "GET / HTTP/1.1\r\n\r\n", http), "from the API");
  t.match(await exchangeRaw(edgePort, "GET / HTTP/1.1\r\n\r\n"), /^HTTP\/1\.1 400 /);
  const started = performance.now();
  t.equal(await exchangeRaw(edgePort, ""), "", "a silent client is disconnected");
  const waitedMs = performance.now() - started;
  t.ok(waitedMs > 1_500 && waitedMs < 4_000, `after ${waitedMs} ms`);
});

t.test("without a daemon, libp2p and API connections are refused immediately", async (t) => {
  const libp2p = await startTcpServer(t, (socket) => socket.pipe(socket));
  const harness = await startProxyHarness(t, "n1", { libp2p: { host: "127.0.0.1", port: libp2p } });
  const { edgePort } = harness.configuration;
  t.equal(await exchangeRaw(edgePort, "\x13/multistream/1.0.0\n"), "");
  const http = { ALPNProtocols: ["http/1.1"] };
  t.match(await tlsExchange(edgePort, "GET / HTTP/1.1\r\n\r\n", http), /^HTTP\/1\.1 503 /);
});

t.test("unclassified connections are limited per source and in total", async (t) => {
  const harness = await startProxyHarness(t, "n1");
  const { edgePort } = harness.configuration;
  const from = (localAddress: string) => {
    const socket = connect({ port: edgePort, host: "127.0.0.1", localAddress });
    t.teardown(() => socket.destroy());
    socket.on("error", () => undefined);
    return socket;
  };
  const closedAfterMs = (localAddress: string) => {
    const started = performance.now();
    const socket = from(localAddress).resume();
    return new Promise<number>((resolve) =>
      socket.on("close", () => resolve(performance.now() - started)),
    );
  };
  for (let i = 0; i < 70; i += 1) from("127.0.0.2");
  await until(() => harness.engine.stats().connections === 70, "64 have permits, and 6 wait");
  t.match(await exchangeRaw(edgePort, "GET / HTTP/1.1\r\n\r\n"), /400/, "others are served");
  for (let i = 0; i < 7 * 64; i += 1) from(`127.0.0.${3 + Math.floor(i / 64)}`);
  await until(() => harness.engine.stats().connections === 512 + 6, "the total limit is reached");
  t.ok((await closedAfterMs("127.0.0.20")) < 1_000, "one more is closed at once");
});

t.test("a burst of connections from one source waits, and none is dropped", async (t) => {
  const harness = await startProxyHarness(t, "n1");
  const sockets = Array.from({ length: 70 }, () =>
    connect(harness.configuration.edgePort, "127.0.0.1"),
  );
  await until(() => harness.engine.stats().connections === 70, "all are accepted");
  const responses = sockets.map(async (socket) => {
    socket.write("GET / HTTP/1.1\r\n\r\n");
    return (await socket.toArray()).join("");
  });
  t.equal((await Promise.all(responses)).filter((text) => text.startsWith("HTTP/1.1")).length, 70);
});

t.test("API connections are limited per source", async (t) => {
  const apiSocketPath = join(shortDirectory(t), "api.sock");
  const api = createUnixServer((socket) => socket.resume());
  t.teardown(() => api.close());
  await new Promise<void>((resolve) => api.listen(apiSocketPath, resolve));
  const harness = await startProxyHarness(t, "n1", { apiSocketPath, isDaemonAttached: true });
  const { edgePort: port } = harness.configuration;
  let closed = 0;
  for (let i = 0; i < 256; i += 1) {
    const socket = tlsConnect({ port, host: "127.0.0.1", rejectUnauthorized: false });
    t.teardown(() => socket.destroy());
    socket.on("error", () => undefined);
    socket.on("close", () => {
      closed += 1;
    });
    await new Promise((resolve) => socket.once("secureConnect", resolve));
  }
  t.equal(closed, 0);
  t.match(
    await tlsExchange(port, "GET / HTTP/1.1\r\n\r\n", {}),
    /^HTTP\/1\.1 503 .*retry-after: 5\r/is,
  );
  t.equal(closed, 0, "open connections are unaffected");
});

t.test("only recent libp2p connections count towards the limit", async (t) => {
  const open = new Set<unknown>();
  const libp2p = await startTcpServer(t, (socket) => {
    open.add(socket);
    socket.on("close", () => open.delete(socket));
  });
  const harness = await startProxyHarness(t, "n1", {
    libp2p: { host: "127.0.0.1", port: libp2p },
    isDaemonAttached: true,
  });
  const { edgePort } = harness.configuration;
  const dial = (localAddress: string) => {
    const socket = connect({ port: edgePort, host: "127.0.0.1", localAddress });
    t.teardown(() => socket.destroy());
    socket.on("error", () => undefined);
    socket.on("connect", () => socket.write("\x13/multistream/1.0.0\n"));
  };
  for (let i = 0; i < 60; i += 1) dial("127.0.0.2");
  await until(() => open.size === 48, "the per-source limit is reached");
  dial("127.0.0.3");
  await until(() => open.size === 49, "another source is accepted");
  const retry = setInterval(() => dial("127.0.0.2"), 100);
  t.teardown(() => clearInterval(retry));
  await until(() => open.size > 60, "the first source is accepted once its connections have aged");
});

t.test("requests that wait on an unresponsive node fail over", async (t) => {
  const near = await startProxyHarness(t, "n1");
  const far = await startProxyHarness(t, "n2");
  const hanging = await startBackend(t, "hanging", () => undefined);
  const good = await startBackend(t, "good");
  await far.route({ local: [tunnelTarget("a", hanging.port)] });
  const port = await freePort();
  const { edgePort } = far.configuration;
  const gone = remote("a", "n2", edgePort);
  const here = {
    taskId: taskId("b"),
    target,
    via: { kind: "local", address: "127.0.0.1", port: good.port },
  } as const;
  await near.route({ publishedPorts: [published(port, [gone])] });
  const get = sendRequest(port);
  const post = sendRequest(port, { method: "POST", body: "x" });
  await until(() => hanging.seen.requests === 2, "both requests are waiting");
  const publishedPorts = [published(port, [here])];
  await near.route({ publishedPorts, silentNodes: [{ nodeId: nodeId("n2"), isLost: false }] });
  t.equal((await get).body.toString(), "good", "a GET is retried");
  await until(() => far.engine.inUse(taskId("a")) === 1, "the GET's tunnel is closed");
  await near.route({ publishedPorts, silentNodes: [{ nodeId: nodeId("n2"), isLost: true }] });
  t.equal((await post).status, 502, "a POST waits, and fails only when the node is lost");
});
