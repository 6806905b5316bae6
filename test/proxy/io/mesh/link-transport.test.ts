import { randomBytes } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { buffer, text } from "node:stream/consumers";
import t from "tap";
import { assert, nodeId } from "../../../../src/lib/index.ts";
import { freePort, startTcpServer, until } from "../../fixtures/harness.ts";
import {
  clientAddress,
  connectionTo,
  echo,
  startEcho,
  startMeshPair,
  startTask,
  untilEnded,
} from "../../fixtures/mesh-pair.ts";

for (const kind of ["local", "node"] as const) {
  t.test(
    `${kind}: a task may send and half-close first, and sees the client's address`,
    async (t) => {
      const { dial, open } = await startMeshPair(t);
      const { port, accepted } = await startTask(t);
      void accepted.then((task) => task.end(`hello ${task.remoteAddress}`));
      const { client } = await dial(port, kind);
      t.equal(await text(client.iterator({ destroyOnReturn: false })), `hello ${clientAddress}`);
      client.end("still open");
      t.equal(await text(await accepted), "still open");
      await until(() => open.a === 0 && open.b === 0, "the connection ends");
    },
  );

  t.test(`${kind}: concurrent large transfers arrive intact in both directions`, async (t) => {
    const { dial, network } = await startMeshPair(t);
    const port = await startEcho(t);
    const results = [];
    for (const size of [6_000_000, 3_000_001, 65_536, 1, 0]) {
      const sent = randomBytes(size);
      const { client } = await dial(port, kind);
      results.push(buffer(client.end(sent)).then((got) => got.equals(sent)));
    }
    t.strictSame(await Promise.all(results), [true, true, true, true, true]);
    t.equal(network.connections > 0, kind === "node");
  });

  t.test(`${kind}: a reset propagates as a reset, even directly after data`, async (t) => {
    const { dial, open } = await startMeshPair(t);
    for (const by of ["caller", "task"]) {
      for (const data of ["", "partial data"]) {
        const { port, accepted } = await startTask(t);
        const { client } = await dial(port, kind);
        const [one, other] = by === "task" ? [await accepted, client] : [client, await accepted];
        one.write(data);
        one.resetAndDestroy();
        t.equal(await untilEnded(other), "ECONNRESET", `by the ${by} after "${data}"`);
      }
    }
    await until(() => open.a === 0 && open.b === 0, "the connections end");
  });

  t.test(
    `${kind}: after a failed attempt, the client's early data reaches the next task`,
    async (t) => {
      const { accept, routeTo, open } = await startMeshPair(t);
      const { client, carry } = await accept();
      client.end("early data");
      t.equal(await carry(routeTo(await freePort(), kind)), "absent");
      t.equal(open.b, 0);
      t.equal(await carry(routeTo(await startEcho(t), kind)), undefined);
      t.equal(await text(client), "early data");
    },
  );

  t.test(`${kind}: an EOF that was read before connecting is propagated`, async (t) => {
    const { accept, routeTo } = await startMeshPair(t);
    const { client, caller, carry } = await accept();
    client.end();
    await untilEnded(caller);
    assert((await carry(routeTo(await startEcho(t), kind))) === undefined, "it connects");
    t.equal(await untilEnded(client), "end");
  });

  t.test(`${kind}: a task's early response to an upload is delivered`, async (t) => {
    const { dial, open } = await startMeshPair(t);
    const { port, accepted } = await startTask(t);
    const { client } = await dial(port, kind);
    const task = await accepted;
    task.once("data", () => task.write("too large", () => task.resetAndDestroy()));
    t.equal(await echo(client, "x".repeat(500_000)), "too large");
    await until(() => open.a === 0 && open.b === 0, "the connection ends");
  });

  t.test(`${kind}: a client that is destroyed while connecting leaks nothing`, async (t) => {
    const { accept, routeTo, open } = await startMeshPair(t);
    const { caller, carry } = await accept();
    const carrying = carry(routeTo(await startEcho(t), kind));
    caller.destroy();
    t.equal(await carrying, undefined);
    await until(() => open.a === 0 && open.b === 0, "the connection ends");
  });

  t.test(`${kind}: a slow reader stalls only its own sender`, async (t) => {
    const { dial } = await startMeshPair(t);
    const { port, accepted } = await startTask(t);
    const { client, caller } = await dial(port, kind);
    const size = 32 * 1_048_576;
    (await accepted).end(Buffer.alloc(size));
    const other = await dial(await startEcho(t), kind);
    for (let before = -1; before < caller.writableLength || before === 0;) {
      before = caller.writableLength;
      for (let round = 0; round < 20; round++) await echo(other.client, "moving");
    }
    t.ok(caller.writableLength < size / 6, `the proxy buffers ${caller.writableLength} bytes`);
    t.equal((await buffer(client)).length, size);
  });

  t.test(`${kind}: datagram boundaries are preserved, and a flow ends with its task`, async (t) => {
    const { a, routeTo, open } = await startMeshPair(t);
    const task = createSocket("udp4").unref();
    const sources = new Set<string>();
    task.on("message", (datagram, { address, port }) => {
      sources.add(address);
      task.send(datagram, port, address);
    });
    await once(task.bind(0, "127.0.0.1"), "listening");
    const got: string[] = [];
    let closes = 0;
    const flow = await a.openFlow(routeTo(task.address().port, kind, "udp"), {
      onDatagram: (datagram) => got.push(Buffer.from(datagram).toString("hex")),
      onClose: () => closes++,
    });
    assert(typeof flow !== "string", "the flow opens");
    const sent = [1, 0, 65_507, 2].map((size) => randomBytes(size));
    for (const datagram of sent) flow.send(datagram);
    await until(() => got.length === sent.length, "all datagrams are echoed");
    t.strictSame(
      got,
      sent.map((datagram) => datagram.toString("hex")),
    );
    t.strictSame([...sources], [clientAddress]);
    await once(task.close(), "close");
    flow.send(Uint8Array.of(1));
    await until(() => closes > 0 && open.b === 0, "the flow ends");
    flow.close();
    flow.send(Uint8Array.of(1));
    await new Promise(setImmediate);
    t.equal(closes, 1);
  });
}

t.test("the remote node authorizes a connection with the peer's identity", async (t) => {
  const authorized: unknown[] = [];
  const { tryDial } = await startMeshPair(t, async (connection, nodes) => {
    authorized.push(connection, nodes.includes(nodeId("a")));
    return "refused";
  });
  t.equal(await tryDial(80), "refused");
  t.strictSame(authorized, [connectionTo(80), true]);
});

t.test("source ports are chosen explicitly, skipping those in use", async (t) => {
  const port = await startTcpServer(t, (socket) => socket.end(`${socket.remotePort}`));
  const { dial } = await startMeshPair(t);
  // Both transports start with the same port.
  for (const kind of ["local", "node"] as const) {
    const [source] = await once((await dial(port, kind)).client, "data");
    t.ok(Number(source) >= 62_000, `port ${source}`);
  }
});
