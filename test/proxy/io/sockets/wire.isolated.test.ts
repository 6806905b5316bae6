import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setImmediate as nextTurn } from "node:timers/promises";
import { connect as connectTls, TLSSocket } from "node:tls";
import t, { type Test } from "tap";
import { singleWriteMaxBytes } from "../../../../src/proxy/io/limits.ts";
import { ioBatcher } from "../../../../src/proxy/io/sockets/turn.ts";
import { BatchedSocket } from "../../../../src/proxy/io/sockets/wire.ts";
import type { Exchange } from "../../../../src/proxy/io/upstream/exchange.ts";
import { UpstreamConnection } from "../../../../src/proxy/io/upstream/upstream-connection.ts";
import { makeAuthority } from "../../fixtures/certificates.ts";
import { until } from "../../fixtures/rig.ts";

async function listen(t: Test) {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  t.teardown(() => server.close());
  return async () => {
    const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
    const [[far]] = await Promise.all([once(server, "connection"), once(socket, "connect")]);
    return { socket, wire: new BatchedSocket(socket), far: far as Socket };
  };
}

/** Writes until a write is deferred, since a quiet batcher sends the first ones immediately. */
function makeBusy(wire: BatchedSocket): void {
  do wire.write(".");
  while (wire.isFlushed);
}

t.test("a deferred write is flushed at the end of the turn", async (t) => {
  const { wire, far } = await (await listen(t))();
  makeBusy(wire);
  wire.write("last");
  t.notOk(wire.isFlushed);
  await nextTurn();
  t.ok(wire.isFlushed);
  wire.end();
  t.match(await text(far), /^\.+last$/);
});

for (const closing of ["end", "destroy"] as const) {
  t.test(`a deferred write keeps its order and survives ${closing}`, async (t) => {
    const { wire, far } = await (await listen(t))();
    const long = "l".repeat(singleWriteMaxBytes + 1);
    makeBusy(wire);
    wire.write("a");
    wire.write(Buffer.from("b"));
    wire.writeBorrowed("c", Buffer.from("d"), "e");
    wire.write(long);
    wire.write("f");
    wire[closing]();
    t.equal((await text(far)).replace(/^\.+/, ""), `abcde${long}f`);
  });
}

t.test("sockets get their own bytes when a turn's writes overflow the batch", async (t) => {
  const open = await listen(t);
  const pairs = [];
  for (let i = 0; i < 20; i += 1) pairs.push(await open());
  const ownOf = (place: number) => Buffer.alloc(singleWriteMaxBytes, 97 + place);
  const busy = await open();
  makeBusy(busy.wire);
  for (const [place, { wire }] of pairs.entries()) {
    const lent = ownOf(place);
    wire.writeBorrowed("", lent, "");
    lent.fill("?");
  }
  await nextTurn();
  for (const { socket } of [...pairs, busy]) socket.end();
  busy.far.resume();
  for (const [place, { far }] of pairs.entries()) t.equal(await text(far), `${ownOf(place)}`);
});

t.test("a closed socket's deferred write does not reach a reused file descriptor", async (t) => {
  const { wire, socket, far } = await (await listen(t))();
  const directory = t.testdir();
  const number = (socket as unknown as { _handle: { fd: number } })._handle.fd;
  makeBusy(wire);
  wire.write("private");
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
  const { wire } = client;
  const reads: string[] = [];
  wire.read({ onData: (lent) => reads.push(`${lent}`) });
  const lend = (word: string) => {
    const lent = Buffer.from(word);
    wire.onData(lent);
    lent.fill("?");
  };
  makeBusy(busy.wire);
  lend("one");
  t.strictSame(reads, []);
  lend("two");
  lend("three");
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
  for (const { wire } of [one, other]) wire.read({ onData: (lent) => reads.push(`${lent}`) });
  makeBusy(busy.wire);
  one.wire.onData(Buffer.from("1"));
  other.wire.onData(Buffer.from("other"));
  one.wire.deliver();
  one.wire.onData(Buffer.from("a longer one"));
  await nextTurn();
  t.strictSame(reads, ["1", "other", "a longer one"]);
  for (const { socket, far } of pairs) for (const each of [socket, far]) each.destroy();
});

/** Creates an upstream connection whose reads the test injects while reads are being deferred. */
async function busyUpstream(t: Test) {
  const busy = await (await listen(t))();
  t.teardown(() => void [busy.socket.destroy(), busy.far.destroy()]);
  const socket = new Socket();
  const nothing = () => undefined;
  const owner = { beginUse: nothing, endUse: nothing, release: nothing, forget: nothing };
  const connection = new UpstreamConnection(socket, owner);
  return { socket, connection, beBusy: () => makeBusy(busy.wire) };
}

for (const end of ["end", "close"]) {
  t.test(`a deferred response is delivered before the connection's ${end}`, async (t) => {
    const { socket, connection, beBusy } = await busyUpstream(t);
    const heard: string[] = [];
    const exchange = {
      isSent: true,
      processResponseHead: () => "",
      respondBorrowed: (_head: string, body: Buffer) => heard.push(`${body}`) > 0,
      responseEnded: () => heard.push("ended"),
      upstreamFailed: () => heard.push("failed"),
    };
    socket.on("error", () => undefined);
    connection.begin(exchange as unknown as Exchange, "GET / HTTP/1.1\r\n\r\n");
    beBusy();
    socket.emit("data", Buffer.from("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"));
    t.strictSame(heard, []);
    socket.emit(end);
    t.strictSame(heard, ["hi", "ended"]);
  });
}

t.test("unsolicited data on an idle upstream connection closes it immediately", async (t) => {
  const { socket, beBusy } = await busyUpstream(t);
  beBusy();
  socket.emit("data", Buffer.from("HTTP/1.1 200 OK\r\n\r\n"));
  t.ok(socket.destroyed);
});

t.test("writes queue behind a backlog, and are direct again once it drains", async (t) => {
  const { wire, socket, far } = await (await listen(t))();
  const long = Buffer.alloc(2 ** 25, "l");
  t.equal(wire.writeBorrowed("", long, ""), false);
  t.ok(wire.needsDrain);
  const before = socket.writableLength;
  wire.write("a");
  t.equal(socket.writableLength, before + 1, "the write queues behind the backlog");
  const all = text(far);
  await once(socket, "drain");
  const streamed = socket.bytesWritten;
  wire.write("b");
  wire.end();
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
  const wire = new BatchedSocket(socket);
  other.far.resume();
  let sent = 0;
  const send = async (ahead?: string) => {
    makeBusy(other.wire);
    wire.write("a".repeat(singleWriteMaxBytes));
    if (ahead !== undefined) socket.write(ahead);
    sent += singleWriteMaxBytes + (ahead?.length ?? 0);
    ioBatcher.writes.flush();
    ioBatcher.writes.bytes.fill("?");
    await nextTurn();
  };
  for (const ahead of ["a", ""]) {
    await send(ahead);
    await until(() => wire.isFlushed, "the stream is flushed");
  }
  while (!wire.needsDrain) await send();
  wire.end();
  other.wire.end();
  const received = await text(client);
  t.equal(received.length, sent);
  t.equal(received.search(/[^a]/), -1);
});
