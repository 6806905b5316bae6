import t, { type Test } from "tap";
import { lastSilenceMs, linkDoubtMs } from "../../../../src/proxy/io/limits.ts";
import type { ServedConnection } from "../../../../src/proxy/io/listeners/tcp-listener.ts";
import { connectNode, tlsIdentity } from "../../../../src/proxy/io/mesh/data-path.ts";
import { connectTcp } from "../../../../src/proxy/io/sockets/connect-tcp.ts";
import {
  configurations,
  echoed,
  endingOf,
  startCarriers,
  startEcho,
} from "../../fixtures/carriers.ts";
import { startTcpServer } from "../../fixtures/rig.ts";

const word = "not for the wire";
const tlsData = 0x17;

/** What passes the cable for a word and its echo, on a new link. */
async function overheard(t: Test, protocols?: readonly string[]): Promise<Buffer[]> {
  const { call, cable, dialer, node } = await startCarriers(t);
  if (protocols !== undefined) {
    const address = { ...node, connect: () => connectTcp({ ...node, timeoutMs: 10_000 }) };
    const identity = tlsIdentity(configurations.a.tls);
    dialer.dialCalls = () =>
      connectNode(address, identity, { protocols, greet: async (link) => link });
  }
  const { client } = await call(await startEcho(t));
  const chunks: Buffer[] = [];
  cable.tap = (chunk) => chunks.push(chunk);
  t.equal(await echoed(client, word), word);
  t.notOk(Buffer.concat(chunks).includes(word), "it is not in the clear");
  return chunks;
}

t.test("service traffic stays in TLS, also when a 0.2 proxy offers its record layer", async (t) => {
  const offeredBy02 = ["skein-calls/2", "skein-calls/1"];
  const chunks = [...(await overheard(t)), ...(await overheard(t, offeredBy02))];
  t.strictSame(
    chunks.map(([kind]) => kind),
    Array(4).fill(tlsData),
  );
});

t.test("nodes agree on a hybrid key exchange", async (t) => {
  const { dialer, node } = await startCarriers(t);
  const link = await dialer.dialCalls(node);
  t.match(link.getEphemeralKeyInfo(), { name: "X25519MLKEM768" });
  link.destroy();
});

t.test("a hello carries no key but that of the hybrid exchange", async (t) => {
  const { cable, dialer, node } = await startCarriers(t);
  const chunks: Buffer[] = [];
  cable.tap = (chunk) => chunks.push(chunk);
  (await dialer.dialCalls(node)).destroy();
  // RFC 8446, 4.2.8: the extension 51 with a list of one key of the group 0x11ec, of 1,216 octets.
  const keyShares = Buffer.from("0033" + "04c6" + "04c4" + "11ec" + "04c0", "hex");
  t.ok(Buffer.concat(chunks).includes(keyShares));
});

t.test("a resumed session has keys of its own", async (t) => {
  const { call, cable, links } = await startCarriers(t);
  const port = await startEcho(t);
  const records = new Set<string>();
  for (const turn of [0, 1]) {
    const { client } = await call(port);
    t.equal(links[turn]?.isSessionReused(), turn === 1);
    cable.tap = (chunk) => records.add(chunk.toString("hex"));
    await echoed(client, word);
    cable.tap = undefined;
    links[turn]?.destroy();
    await endingOf(client);
  }
  t.equal(records.size, 4);
});

t.test("with a proxy that knows no records, calls stay within TLS", async (t) => {
  const chunks = await overheard(t, ["skein-calls/1"]);
  t.strictSame(
    chunks.map(([kind]) => kind),
    [tlsData, tlsData],
  );
});

t.test(
  "a record that is changed on its way resets the calls, and the next has a new link",
  async (t) => {
    const { call, cable } = await startCarriers(t);
    const port = await startEcho(t);
    const { client } = await call(port);
    cable.tap = (chunk) => chunk.writeUInt8(chunk.readUInt8(12) ^ 1, 12);
    client.write(word);
    t.equal(await endingOf(client), "ECONNRESET");
    t.equal(client.bytesRead, 0);
    cable.tap = undefined;
    t.equal(await echoed((await call(port)).client, word), word);
    t.equal(cable.connections, 2);
  },
);

t.test("a link whose dialler is doubted before it has greeted carries calls", async (t) => {
  const { b, call, cable } = await startCarriers(t);
  const serve = b.serve.bind(b);
  b.serve = (socket, nodes) => {
    serve(socket, nodes);
    b.noteNodes({
      silentNodes: nodes.map((nodeId) => ({ nodeId, isLost: true })),
      removedNodes: [],
    });
  };
  const { client, failure } = await call(await startEcho(t));
  if (!t.equal(failure, undefined)) return;
  await echoed(client, word);
  b.sweep(performance.now() + linkDoubtMs);
  t.equal(await echoed(client, word), word, "the doubt is over");
  t.equal(cable.connections, 1);
});

t.test("a retiring proxy keeps a link on which only it speaks", async (t) => {
  const { call, edge } = await startCarriers(t);
  const served = t.capture(edge, "serve", edge.serve);
  const dots = 30;
  const port = await startTcpServer(t, (socket) => {
    const say = () => (socket.bytesWritten < dots ? socket.write(".") : socket.end());
    const timer = setInterval(say, (2 * lastSilenceMs) / dots);
    t.teardown(() => clearInterval(timer));
  });
  const { client } = await call(port);
  (served()[0] as unknown as { returned: ServedConnection }).returned.drainSoon();
  t.equal(await endingOf(client), "end");
  t.equal(client.bytesRead, dots);
});
