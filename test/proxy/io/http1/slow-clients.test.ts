import { createHash } from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import t from "tap";
import { taskId } from "../../../../src/lib/index.ts";
import {
  freePort,
  local,
  published,
  remote,
  sendRequest,
  startBackend,
  startProxyHarness,
  until,
} from "../../fixtures/harness.ts";
import { get, type RawPeer, startRawPeers } from "../../fixtures/raw-peers.ts";

const task = taskId("a");
const done = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\nConnection: close\r\n\r\ndone";
const events = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n";

t.test(
  "300 abandoned event streams and long polls are closed, and a live one never times out",
  async (t) => {
    const { engine, open, sweepIn } = await startRawPeers(t);
    const staying = await open(get());
    const replicas: RawPeer[] = [];
    for (let i = 0; i < 300; i += 1) {
      const { client, replica } = await open(get());
      replicas.push(replica);
      if (i % 2 === 0) client.socket.destroy();
      else {
        client.socket.once("data", () => client.socket.destroy());
        replica.socket.write(events);
      }
    }
    await until(() => {
      sweepIn(1_000);
      return engine.inUse(task) === 1;
    }, "only the live request is in use");
    await Promise.all(replicas.map(({ ended }) => ended));
    sweepIn(86_400_000);
    staying.replica.socket.write(done);
    await t.resolves(staying.client.untilReceived("done"));
  },
);

t.test("a client disconnect releases a remote replica that never closes", async (t) => {
  const { engine, settings, open } = await startRawPeers(t);
  const [front, port] = [await startProxyHarness(t, "n2"), await freePort()];
  await front.route({ publishedPorts: [published(port, [remote("a", "n1", settings.edgePort)])] });
  const { client } = await open(get(), port);
  t.equal(engine.inUse(task), 1);
  client.socket.destroy();
  await until(() => {
    front.engine.sweep();
    return engine.inUse(task) === 0;
  }, "the replica is not in use");
});

t.test("a half-closed client gets its response, however late, for any body size", async (t) => {
  const { open, sweepIn } = await startRawPeers(t);
  for (const length of [1, 2_000, 13_000, 70_000, 300_000]) {
    const { client, replica } = await open(get(`Content-Length: ${length}\r\n`));
    client.socket.end("!".padStart(length));
    await replica.untilReceived("!");
    await until(() => {
      sweepIn(3_600_000);
      return client.text !== "";
    }, "the proxy probes the client");
    sweepIn(3_600_000);
    replica.socket.write(done);
    await client.ended;
    t.match(client.text, /^HTTP\/1.1 200 .*done$/s);
  }
});

t.test("all requests that were pipelined before EOF are answered", async (t) => {
  const { send, settings } = await startRawPeers(t);
  const client = send(get().repeat(3_000), settings.httpPort);
  client.socket.end();
  await client.ended;
  t.equal(client.text.match(/HTTP\/1.1 404/g)?.length, 3_000);
});

t.test("a stalled body gives 408 if the client is slow, and 504 if the replica is", async (t) => {
  const { open, sweepIn, logged } = await startRawPeers(t);
  const long = "Content-Length: 99000000\r\n";
  const slow = await open(get(long));
  const awaitingContinue = await open(get(`${long}Expect: 100-continue\r\n`));
  const accepted: Socket[] = [];
  const onAccepted = (message: unknown) => accepted.push((message as { socket: Socket }).socket);
  subscribe("net.server.socket", onAccepted);
  const unread = await open(get(long));
  unsubscribe("net.server.socket", onAccepted);
  const isStopped = () => accepted[0]?.isPaused() === true;
  unread.replica.socket.pause();
  const chunk = Buffer.alloc(65_536);
  const sendMore = (error?: Error | null) => {
    if (!error && unread.client.text === "") unread.client.socket.write(chunk, sendMore);
  };
  sendMore();
  await until(isStopped, "the proxy pauses the client");
  sweepIn(61_000);
  await slow.client.ended;
  t.match(slow.client.text, /^HTTP\/1.1 408 /);
  t.equal(awaitingContinue.client.text + unread.client.text, "");
  await until(isStopped, "the client is still paused");
  sweepIn(301_000);
  await Promise.all([
    awaitingContinue.client.untilReceived(" 504 "),
    unread.client.untilReceived(" 504 "),
  ]);
  t.match(logged[0], { reason: "did not read the request body" });
});

t.test("an unterminated head is rejected by size or by timeout", async (t) => {
  const { send, open, sweepIn } = await startRawPeers(t);
  const begun = get().slice(0, -2);
  const dripping = send(begun);
  for (const [status, text] of [
    [414, `GET /${"a".repeat(200_000)}`],
    [431, `${begun}A: ${"a".repeat(200_000)}`],
    [431, begun + "A: b\r\n".repeat(30_000)],
    [400, "\r\n".repeat(100_000)],
  ] as const) {
    await t.resolves(send(text).untilReceived(`HTTP/1.1 ${status} `));
  }
  dripping.socket.write("A");
  await open(get());
  sweepIn(10_000);
  await t.resolves(dripping.untilReceived("HTTP/1.1 408 "));
});

t.test("at the connection limit, only idle connections are evicted", async (t) => {
  const { engine, send, open } = await startRawPeers(t, { connectionsMax: 3 });
  const busy = await open(get());
  const idle = [send(""), send("GET / HT")];
  await until(() => engine.stats().connections === 3, "the limit is reached");
  for (const { ended } of idle) await Promise.all([open(get()), ended]);
  await send(get()).ended;
  t.equal(engine.inUse(task), 3);
  busy.replica.socket.write(done);
  await t.resolves(busy.client.untilReceived("done"));
});

t.test("concurrent bodies do not mix in the shared buffer, even under backpressure", async (t) => {
  const [harness, port] = [await startProxyHarness(t), await freePort()];
  const echo = await startBackend(t, "echo", async (request, response) => {
    response.write(Buffer.concat(await request.toArray()));
    response.end();
  });
  await harness.route({ publishedPorts: [published(port, [local("a", echo.port)])] });
  const sizes = [1, 12_000, 12_300, 131_073, 6_000_000, 7_000_000];
  await Promise.all(
    sizes.map(async (outputLength) => {
      const body = createHash("shake128", { outputLength }).update(String(outputLength)).digest();
      t.ok((await sendRequest(port, { method: "POST", body })).body.equals(body));
    }),
  );
});
