import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setImmediate as nextTurn } from "node:timers/promises";
import { connect as connectTls, TLSSocket } from "node:tls";
import t, { type Test } from "tap";
import { singleWriteMaxBytes } from "../../../../src/proxy/io/limits.ts";
import { BatchedSocket } from "../../../../src/proxy/io/sockets/batched-socket.ts";
import { ioBatcher } from "../../../../src/proxy/io/sockets/io-batcher.ts";
import type { Exchange } from "../../../../src/proxy/io/upstream/exchange.ts";
import { UpstreamConnection } from "../../../../src/proxy/io/upstream/upstream-connection.ts";
import { makeAuthority } from "../../fixtures/certificates.ts";
import { until } from "../../fixtures/harness.ts";

async function listen(t: Test) {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  t.teardown(() => server.close());
  return async () => {
    const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
    const [[far]] = await Promise.all([once(server, "connection"), once(socket, "connect")]);
    return { socket, batched: new BatchedSocket(socket), far: far as Socket };
  };
}

/** Writes until a write is deferred, since a quiet batcher sends the first ones immediately. */
function makeBusy(batched: BatchedSocket): void {
  do batched.write(".");
  while (batched.isFlushed);
}

t.test("a deferred write is flushed at the end of the turn", async (t) => {
  const { batched, far } = await (await listen(t))();
  makeBusy(batched);
  batched.write("last");
  t.notOk(batched.isFlushed);
  await nextTurn();
  t.ok(batched.isFlushed);
  batched.end();
  t.match(await text(far), /^\.+last$/);
});

for (const closing of ["end", "destroy"] as const) {
  t.test(`a deferred write keeps its order and survives ${closing}`, async (t) => {
    const { batched, far } = await (await listen(t))();
    const long = "l".repeat(singleWriteMaxBytes + 1);
    makeBusy(batched);
    batched.write("a");
    batched.write(Buffer.from("b"));
    batched.writeBorrowed("c", Buffer.from("d"), "e");
    batched.write(long);
    batched.write("f");
    batched[closing]();
    t.equal((await text(far)).replace(/^\.+/, ""), `abcde${long}f`);
  });
}

t.test("sockets get their own bytes when a turn's writes overflow the batch", async (t) => {
  const open = await listen(t);
  const pairs = [];
  for (let i = 0; i < 20; i += 1) pairs.push(await open());
  const payloadFor = (index: number) => Buffer.alloc(singleWriteMaxBytes, 97 + index);
  const busy = await open();
  makeBusy(busy.batched);
  for (const [index, { batched }] of pairs.entries()) {
    const borrowed = payloadFor(index);
    batched.writeBorrowed("", borrowed, "");
    borrowed.fill("?");
  }
  await nextTurn();
  for (const { socket } of [...pairs, busy]) socket.end();
  busy.far.resume();
  for (const [index, { far }] of pairs.entries()) t.equal(await text(far), `${payloadFor(index)}`);
});

t.test("a closed socket's deferred write does not reach a reused file descriptor", async (t) => {
  const { batched, socket, far } = await (await listen(t))();
  const directory = t.testdir();
  const number = (socket as unknown as { _handle: { fd: number } })._handle.fd;
  makeBusy(batched);
  batched.write("private");
  socket.destroy();
  const opened = [];
  while (opened.at(-1) !== number) opened.push(openSync(`${directory}/reused`, "a"));
  await nextTurn();
  for (const each of opened) closeSync(each);
  t.equal(readFileSync(`${directory}/reused`, "utf8"), "");
  t.notMatch(await text(far), "private");
});

t.test("deferred reads keep their bytes and order", async (t) => {
  const open = await listen(t);
  const [busy, client] = [await open(), await open()];
  const { batched } = client;
  const reads: string[] = [];
  batched.read({ onData: (borrowed) => reads.push(`${borrowed}`) });
  const injectRead = (data: string) => {
    const borrowed = Buffer.from(data);
    batched.onData(borrowed);
    borrowed.fill("?");
  };
  makeBusy(busy.batched);
  injectRead("one");
  t.strictSame(reads, []);
  injectRead("two");
  injectRead("three");
  t.strictSame(reads, ["one", "two"]);
  await nextTurn();
  t.strictSame(reads, ["one", "two", "three"]);
  for (const { socket, far } of [busy, client]) for (const each of [socket, far]) each.destroy();
});

t.test("a socket's second read in a turn does not corrupt another's deferred read", async (t) => {
  const open = await listen(t);
  const pairs = [await open(), await open(), await open()] as const;
  const [busy, one, other] = pairs;
  const reads: string[] = [];
  for (const { batched } of [one, other])
    batched.read({ onData: (borrowed) => reads.push(`${borrowed}`) });
  makeBusy(busy.batched);
  one.batched.onData(Buffer.from("1"));
  other.batched.onData(Buffer.from("other"));
  one.batched.deliver();
  one.batched.onData(Buffer.from("a longer one"));
  await nextTurn();
  t.strictSame(reads, ["1", "other", "a longer one"]);
  for (const { socket, far } of pairs) for (const each of [socket, far]) each.destroy();
});

/** Creates an upstream connection whose reads the test injects while reads are being deferred. */
async function busyUpstream(t: Test) {
  const busy = await (await listen(t))();
  t.teardown(() => void [busy.socket.destroy(), busy.far.destroy()]);
  const socket = new Socket();
  const noop = () => undefined;
  const owner = { beginUse: noop, endUse: noop, release: noop, forget: noop };
  const connection = new UpstreamConnection(socket, owner);
  return { socket, connection, beBusy: () => makeBusy(busy.batched) };
}

for (const end of ["end", "close"]) {
  t.test(`a deferred response is delivered before the connection's ${end}`, async (t) => {
    const { socket, connection, beBusy } = await busyUpstream(t);
    const events: string[] = [];
    const exchange = {
      isSent: true,
      processResponseHead: () => "",
      respondBorrowed: (_head: string, body: Buffer) => events.push(`${body}`) > 0,
      responseEnded: () => events.push("ended"),
      upstreamFailed: () => events.push("failed"),
    };
    socket.on("error", () => undefined);
    connection.begin(exchange as unknown as Exchange, "GET / HTTP/1.1\r\n\r\n");
    beBusy();
    socket.emit("data", Buffer.from("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"));
    t.strictSame(events, []);
    socket.emit(end);
    t.strictSame(events, ["hi", "ended"]);
  });
}

t.test("unsolicited data on an idle upstream connection closes it immediately", async (t) => {
  const { socket, beBusy } = await busyUpstream(t);
  beBusy();
  socket.emit("data", Buffer.from("HTTP/1.1 200 OK\r\n\r\n"));
  t.ok(socket.destroyed);
});

t.test("writes queue behind a backlog, and are direct again once it drains", async (t) => {
  const { batched, socket, far } = await (await listen(t))();
  const long = Buffer.alloc(2 ** 25, "l");
  t.equal(batched.writeBorrowed("", long, ""), false);
  t.ok(batched.needsDrain);
  const before = socket.writableLength;
  batched.write("a");
  t.equal(socket.writableLength, before + 1, "the write queues behind the backlog");
  const all = text(far);
  await once(socket, "drain");
  const streamed = socket.bytesWritten;
  batched.write("b");
  batched.end();
  t.equal(socket.bytesWritten, streamed, "the write bypasses the stream");
  t.equal((await all).slice(long.length - 1), "lab");
});

t.test("a slow TLS client receives no other client's data", async (t) => {
  const open = await listen(t);
  const [plain, other] = [await open(), await open()];
  const authority = await makeAuthority();
  const { keyPem: key, chainPem: cert } = await authority.issueFor("a.test");
  const socket = new TLSSocket(plain.far, { isServer: true, key, cert });
  const client = connectTls({ socket: plain.socket, servername: "a.test", ca: authority.pem });
  await once(socket, "secure");
  const batched = new BatchedSocket(socket);
  other.far.resume();
  let sent = 0;
  const send = async (ahead?: string) => {
    makeBusy(other.batched);
    batched.write("a".repeat(singleWriteMaxBytes));
    if (ahead !== undefined) socket.write(ahead);
    sent += singleWriteMaxBytes + (ahead?.length ?? 0);
    ioBatcher.writes.flush();
    ioBatcher.writes.bytes.fill("?");
    await nextTurn();
  };
  for (const ahead of ["a", ""]) {
    await send(ahead);
    await until(() => batched.isFlushed, "the stream is flushed");
  }
  while (!batched.needsDrain) await send();
  batched.end();
  other.batched.end();
  const received = await text(client);
  t.equal(received.length, sent);
  t.equal(received.search(/[^a]/), -1);
});
