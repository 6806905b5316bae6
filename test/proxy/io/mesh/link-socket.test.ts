import t, { type Test } from "tap";
import { lostLinkTimeoutMs, shutdownSilenceMs } from "../../../../src/proxy/io/limits.ts";
import type { ServedConnection } from "../../../../src/proxy/io/listeners/tcp-listener.ts";
import { startTcpServer } from "../../fixtures/harness.ts";
import { echo, startEcho, startMeshPair, untilEnded } from "../../fixtures/mesh-pair.ts";

const message = "not for the wire";
const tlsData = 0x17;

/** Captures the network traffic for one message and its echo on a new link. */
async function captureTraffic(t: Test): Promise<Buffer[]> {
  const { dial, network } = await startMeshPair(t);
  const { client } = await dial(await startEcho(t));
  const chunks: Buffer[] = [];
  network.tap = (chunk) => chunks.push(chunk);
  t.equal(await echo(client, message), message);
  t.notOk(Buffer.concat(chunks).includes(message), "the message is encrypted");
  return chunks;
}

t.test("service traffic stays in TLS", async (t) => {
  const chunks = await captureTraffic(t);
  t.strictSame(
    chunks.map(([kind]) => kind),
    [tlsData, tlsData],
  );
});

t.test("nodes agree on a hybrid key exchange", async (t) => {
  const { dialer, node } = await startMeshPair(t);
  const link = await dialer.dialMesh(node);
  t.match(link.getEphemeralKeyInfo(), { name: "X25519MLKEM768" });
  link.destroy();
});

t.test("the ClientHello has only the hybrid key share", async (t) => {
  const { network, dialer, node } = await startMeshPair(t);
  const chunks: Buffer[] = [];
  network.tap = (chunk) => chunks.push(chunk);
  (await dialer.dialMesh(node)).destroy();
  // RFC 8446 §4.2.8: extension 51 with one 1,216-byte key share of group 0x11ec.
  const keyShares = Buffer.from("0033" + "04c6" + "04c4" + "11ec" + "04c0", "hex");
  t.ok(Buffer.concat(chunks).includes(keyShares));
});

t.test("a resumed session uses fresh keys", async (t) => {
  const { dial, network, links } = await startMeshPair(t);
  const port = await startEcho(t);
  const records = new Set<string>();
  for (const attempt of [0, 1]) {
    const { client } = await dial(port);
    t.equal(links[attempt]?.isSessionReused(), attempt === 1);
    network.tap = (chunk) => records.add(chunk.toString("hex"));
    await echo(client, message);
    network.tap = undefined;
    links[attempt]?.destroy();
    await untilEnded(client);
  }
  t.equal(records.size, 4);
});

t.test(
  "a corrupted record resets the link's connections, and the next opens a new link",
  async (t) => {
    const { dial, network } = await startMeshPair(t);
    const port = await startEcho(t);
    const { client } = await dial(port);
    network.tap = (chunk) => chunk.writeUInt8(chunk.readUInt8(12) ^ 1, 12);
    client.write(message);
    t.equal(await untilEnded(client), "ECONNRESET");
    t.equal(client.bytesRead, 0);
    network.tap = undefined;
    t.equal(await echo((await dial(port)).client, message), message);
    t.equal(network.connections, 2);
  },
);

t.test("a link works if its dialler is suspected before the first ping", async (t) => {
  const { b, dial, network } = await startMeshPair(t);
  const serve = b.serve.bind(b);
  b.serve = (socket, nodes) => {
    serve(socket, nodes);
    b.updateNodes({
      silentNodes: nodes.map((nodeId) => ({ nodeId, isLost: true })),
      removedNodes: [],
    });
  };
  const { client } = await dial(await startEcho(t));
  await echo(client, message);
  b.sweep(performance.now() + lostLinkTimeoutMs);
  t.equal(await echo(client, message), message, "the suspicion is cleared");
  t.equal(network.connections, 1);
});

t.test("a stopping proxy keeps a link on which only it is sending", async (t) => {
  const { dial, clusterPort } = await startMeshPair(t);
  const served = t.capture(clusterPort, "serve", clusterPort.serve);
  const dots = 30;
  const port = await startTcpServer(t, (socket) => {
    const sendDot = () => (socket.bytesWritten < dots ? socket.write(".") : socket.end());
    const timer = setInterval(sendDot, (2 * shutdownSilenceMs) / dots);
    t.teardown(() => clearInterval(timer));
  });
  const { client } = await dial(port);
  (served()[0] as unknown as { returned: ServedConnection }).returned.drainForShutdown();
  t.equal(await untilEnded(client), "end");
  t.equal(client.bytesRead, dots);
});
