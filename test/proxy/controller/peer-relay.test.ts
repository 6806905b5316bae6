import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import t, { type Test } from "tap";
import { nodeId, silentLogger } from "../../../src/lib/index.ts";
import { startPeerRelay } from "../../../src/proxy/controller/io/peer-relay.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";

/** Starts two nodes. `serve` handles connections to the second one's cluster port. */
async function twoNodes(t: Test, serve: (socket: Socket) => void) {
  const hub = createMemoryNetwork();
  const edge = createServer({ allowHalfOpen: true }, serve);
  edge.listen(0, "127.0.0.1");
  await once(edge, "listening");
  const { port } = edge.address() as AddressInfo;
  // Unix socket paths must be short.
  const directory = mkdtempSync(join(tmpdir(), "relay-"));
  const [a, b] = [nodeId("n1"), nodeId("n2")];
  const parts = [a, b].map((id) => ({
    network: hub.join(id),
    path: join(directory, `${id}.sock`),
  }));
  const relays = await Promise.all(
    parts.map(({ network, path }) =>
      startPeerRelay({
        network,
        socketPath: path,
        clusterPort: { host: "127.0.0.1", port },
        logger: silentLogger,
      }),
    ),
  );
  t.teardown(async () => {
    for (const each of relays) await each[Symbol.asyncDispose]();
    for (const { network } of parts) await network[Symbol.asyncDispose]();
    edge.close();
    rmSync(directory, { recursive: true });
  });
  const dial = (text: string | Buffer) => {
    const socket = connect({ path: join(directory, "n1.sock"), allowHalfOpen: true });
    socket.on("error", () => undefined);
    socket.write(text);
    return socket;
  };
  return { dial, cut: () => hub.cut(a, b) };
}

t.test("a relay carries both directions and propagates half-close", async (t) => {
  const { dial } = await twoNodes(t, (socket) => {
    let all = "";
    socket.on("data", (chunk) => {
      all += chunk;
    });
    socket.once("end", () => socket.end(`got ${all}`));
  });
  const socket = dial("n2\nhello");
  socket.end(" there");
  t.equal((await buffer(socket)).toString(), "got hello there");
});

t.test("a relay echoes a large transfer to a slow reader intact", async (t) => {
  const { dial } = await twoNodes(t, (socket) => socket.pipe(socket));
  const sent = Buffer.alloc(6 * 2 ** 20, "0123456789abcdef-");
  const socket = dial("n2\n");
  socket.end(sent);
  await new Promise((resolve) => setTimeout(resolve, 50));
  t.ok((await buffer(socket)).equals(sent));
});

t.test("a relay to an unknown or disconnected node is closed", async (t) => {
  const { dial, cut } = await twoNodes(t, (socket) => socket.end("never"));
  t.equal((await buffer(dial("n9\n"))).length, 0);
  t.equal(
    (await buffer(dial("x".repeat(1_000)))).length,
    0,
    "a missing node id line closes it too",
  );
  cut();
  t.equal((await buffer(dial("n2\n"))).length, 0);
});

t.test("a relay closes with its peer connection", async (t) => {
  const arrived = Promise.withResolvers<Socket>();
  const { dial, cut } = await twoNodes(t, (socket) => {
    socket.on("error", () => undefined);
    socket.write("hi");
    arrived.resolve(socket);
  });
  const socket = dial("n2\n");
  await once(socket, "data");
  const remote = await arrived.promise;
  const closed = Promise.all([once(socket, "end"), once(remote.resume(), "end")]);
  cut();
  await closed;
  socket.destroy();
  remote.destroy();
});
