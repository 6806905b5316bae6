import { connect, type Socket } from "node:net";
import t from "tap";
import {
  exchangeRaw,
  freePort,
  local,
  published,
  sendRequest,
  startProxyHarness,
  startTcpServer,
} from "../../fixtures/harness.ts";

t.test("an upstream connection is not reused after an early response", async (t) => {
  const harness = await startProxyHarness(t);
  const seen: string[] = [];
  const target = await startTcpServer(t, (socket) => {
    const at = seen.push("") - 1;
    socket.on("data", (data) => {
      seen[at] += data.toString("latin1");
      socket.write("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
    });
  });
  const port = await freePort();
  await harness.route({ publishedPorts: [published(port, [local("a", target)])] });
  const socket = connect(port, "127.0.0.1");
  t.teardown(() => socket.destroy());
  const responded = new Promise((resolve) => socket.once("data", resolve));
  socket.write("POST /upload HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\nonly some of it");
  await responded;
  t.equal((await sendRequest(port)).status, 200);
  t.equal(seen.length, 2, "connections to the replica");
  t.notMatch(seen[0], /GET/, "the next request is not sent as part of the body");
});

t.test("the interim response limit is per request", async (t) => {
  const harness = await startProxyHarness(t);
  const target = await startTcpServer(t, (socket) => {
    socket.on("data", () =>
      socket.write(
        "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
      ),
    );
  });
  const port = await freePort();
  await harness.route({ publishedPorts: [published(port, [local("a", target)])] });
  const statuses: (number | undefined)[] = [];
  for (let i = 0; i < 40; i += 1) statuses.push((await sendRequest(port)).status);
  t.equal(
    statuses.findIndex((status) => status !== 200),
    -1,
    "first request that failed",
  );
});

t.test("a stray body after a HEAD response does not reach the next client", async (t) => {
  const harness = await startProxyHarness(t);
  const evil = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil";
  const late = new Set<Socket>();
  const target = await startTcpServer(t, (socket) => {
    socket.on("data", (data) => {
      if (late.has(socket)) socket.write(evil);
      const isHead = data.toString("latin1").startsWith("HEAD ");
      if (isHead) late.add(socket);
      const length = isHead ? evil.length : 2;
      socket.write(`HTTP/1.1 200 OK\r\nContent-Length: ${length}\r\n\r\n${isHead ? "" : "ok"}`);
    });
  });
  const port = await freePort();
  await harness.route({ publishedPorts: [published(port, [local("a", target)])] });
  t.equal((await sendRequest(port, { method: "HEAD" })).status, 200);
  t.equal((await sendRequest(port)).body.toString(), "ok");
});

t.test("an upstream connection is not reused after an HTTP/1.0 request", async (t) => {
  const harness = await startProxyHarness(t);
  let connections = 0;
  const target = await startTcpServer(t, (socket) => {
    connections += 1;
    socket.on("data", () => socket.write("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"));
  });
  const port = await freePort();
  await harness.route({ publishedPorts: [published(port, [local("a", target)])] });
  await exchangeRaw(port, "GET / HTTP/1.0\r\n\r\n");
  t.equal((await sendRequest(port, { method: "POST", body: "x" })).status, 200);
  t.equal(connections, 2);
});
