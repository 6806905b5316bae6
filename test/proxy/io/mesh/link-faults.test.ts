import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { assert, nodeId } from "../../../../src/lib/index.ts";
import {
  connectTimeoutMs,
  linkPingMs,
  linkSilenceMaxMs,
  lostLinkTimeoutMs,
  peerIdleMs,
} from "../../../../src/proxy/io/limits.ts";
import { createTlsIdentity } from "../../../../src/proxy/io/mesh/data-path.ts";
import {
  type FrameKind,
  frameKinds,
  headerBytes,
  payloadMaxBytes,
  writeFrame,
} from "../../../../src/proxy/mesh-frames.ts";
import { makeAuthority } from "../../fixtures/certificates.ts";
import {
  configuration,
  freePort,
  shortDirectory,
  startTcpServer,
  until,
} from "../../fixtures/harness.ts";
import {
  configurations,
  connectionTo,
  echo,
  startEcho,
  startMeshPair,
  untilEnded,
} from "../../fixtures/mesh-pair.ts";

// Five tests wait for a connect timeout.
t.jobs = 5;

/** Returns the result if the promise settles within this event loop turn. */
function immediateResult<T>(promise: Promise<T>): Promise<T | "waits"> {
  return Promise.race([promise, new Promise<"waits">((resolve) => setImmediate(resolve, "waits"))]);
}

t.test(
  "a partition costs one timeout, and new and old connections work after it heals",
  async (t) => {
    const { dial, accept, routeTo, network, links } = await startMeshPair(t);
    const port = await startEcho(t);
    const old = await dial(port);
    network.partition();
    const { client, carry } = await accept();
    t.equal(await carry(routeTo(port)), "unreachable");
    t.equal(await immediateResult(carry(routeTo(port))), "unreachable");
    await until(() => network.connections > 1, "a probe is lost");
    network.heal();
    await until(async () => (await carry(routeTo(port))) === undefined, "a connection succeeds");
    t.equal(await echo(client, "new"), "new");
    t.equal(links[1]?.isSessionReused(), true);
    network.resume();
    t.equal(await echo(old.client, "old"), "old");
  },
);

t.test("a partition that heals before the next connection causes no failure", async (t) => {
  const { a, dial, tryDial, network } = await startMeshPair(t);
  const port = await startEcho(t);
  const old = await dial(port);
  network.partition();
  for (const afterMs of [0, linkPingMs]) a.sweep(performance.now() + afterMs);
  await sleep(1.2 * connectTimeoutMs);
  network.heal();
  t.equal(await tryDial(port), undefined);
  network.resume();
  t.equal(await echo(old.client, "old"), "old");
});

t.test("a node that is unresponsive from the start costs only one timeout", async (t) => {
  const { accept, routeTo, network } = await startMeshPair(t);
  network.partition();
  const { carry } = await accept();
  t.equal(await carry(routeTo(80)), "unreachable");
  t.equal(await immediateResult(carry(routeTo(80))), "unreachable");
});

t.test("a slow authorization does not mark the node unreachable", async (t) => {
  const verdict = Promise.withResolvers<undefined>();
  const { dial, tryDial, network, open } = await startMeshPair(t, async ({ port }) =>
    port === slow ? verdict.promise : undefined,
  );
  const slow = await startEcho(t);
  t.equal(await tryDial(slow), "absent");
  const { client } = await dial(await startEcho(t));
  verdict.resolve(undefined);
  t.equal(await echo(client, "next"), "next");
  t.strictSame(open, { a: 1, b: 1 });
  t.equal(network.connections, 1);
});

t.test("a connection on a congested link gets extra time", async (t) => {
  const { dial, tryDial, network } = await startMeshPair(t);
  const port = await startTcpServer(t, (socket) => {
    const talk = setInterval(() => socket.write("more"), 50);
    socket.on("close", () => clearInterval(talk));
  });
  await dial(port);
  network.stall();
  const dialling = tryDial(port);
  await sleep(1.2 * connectTimeoutMs);
  network.resume();
  t.equal(await dialling, undefined);
});

t.test("a connection whose link was reset retries on a new one", async (t) => {
  const { dial, tryDial, network } = await startMeshPair(t);
  const port = await startEcho(t);
  const ending = untilEnded((await dial(port)).client);
  network.dropState();
  t.equal(await tryDial(port), undefined);
  t.equal(await ending, "ECONNRESET");
});

for (const [side, other] of [
  ["a", "b"],
  ["b", "a"],
] as const) {
  t.test(
    `connections end when ${side} considers ${other} lost, unless its proxy answers a ping`,
    async (t) => {
      const pair = await startMeshPair(t);
      const setLost = (isLost: boolean) =>
        pair[side].updateNodes({ silentNodes: [{ nodeId: nodeId(other), isLost }] });
      const port = await startEcho(t);
      const { client } = await pair.dial(port);
      const sweepLater = () => pair[side].sweep(performance.now() + lostLinkTimeoutMs);
      setLost(true);
      // The pong arrives before the second echo.
      for (const word of ["one", "two"]) await echo(client, word);
      sweepLater();
      t.equal(await echo(client, "alive"), "alive");
      pair.network.partition();
      setLost(false);
      sweepLater();
      t.equal(pair.open[side], 1, "a suspect node keeps its connections");
      setLost(true);
      sweepLater();
      await t.resolves(until(() => pair.open[side] === 0, "the connection ends"));
    },
  );

  t.test(`${side} closes a link on which ${other} is silent for a minute`, async (t) => {
    const pair = await startMeshPair(t);
    await pair.dial(await startEcho(t));
    pair.network.partition();
    for (const nowMs of [0, linkPingMs, linkSilenceMaxMs]) pair[side].sweep(nowMs);
    await t.resolves(until(() => pair.open[side] === 0, "the connection ends"));
  });

  t.test(
    `once ${side} knows that ${other} was removed, connections are reset and refused`,
    async (t) => {
      const { a, clusterPort, dial, tryDial } = await startMeshPair(t);
      const port = await startEcho(t);
      const { client } = await dial(port);
      if (side === "a") a.updateNodes({ silentNodes: [], removedNodes: [nodeId(other)] });
      else clusterPort.refuse([nodeId(other)]);
      t.equal(await untilEnded(client), "ECONNRESET");
      t.equal(await tryDial(port), "unreachable");
    },
  );
}

t.test("another cluster's certificate cannot open a link", async (t) => {
  const { dialer, tryDial, links } = await startMeshPair(t);
  const foreign = await (await makeAuthority("other")).issue(nodeId("a"));
  dialer.configure(createTlsIdentity({ ...foreign, ca: configurations.a.tls.ca }), undefined);
  t.equal(await tryDial(80), "unreachable");
  t.equal(links.length, 0);
});

t.test(
  "an idle connection survives hours and certificate rotation, and an unused link closes",
  async (t) => {
    const { a, dialer, clusterPort, dial, network, links, open } = await startMeshPair(t);
    const { client } = await dial(await startEcho(t));
    dialer.configure(createTlsIdentity((await configuration("a")).tls), undefined);
    clusterPort.reconfigure(await configuration("b"));
    for (let hour = 0; hour < 3; hour++) {
      const ping = new Promise((resolve) => {
        network.tap = resolve;
      });
      for (const afterMs of [0, linkPingMs]) a.sweep(hour * 3_600_000 + afterMs);
      await ping;
      t.equal(await echo(client, "there"), "there");
    }
    client.end();
    await until(() => open.a === 0, "the connection ends");
    a.sweep(performance.now() + peerIdleMs);
    await until(() => links[0]?.destroyed === true, "the link ends");
  },
);

t.test("a dial-out-only node is reached through the daemons' relay", async (t) => {
  const { dialer, network, edgePort, node, accept } = await startMeshPair(t);
  const path = join(shortDirectory(t), "relay");
  const daemons = createServer(async (socket) => {
    await once(
      socket.on("error", () => undefined),
      "readable",
    );
    t.equal(String(socket.read(2)), "b\n");
    network.join(socket, edgePort);
  }).listen(path);
  t.teardown(() => daemons.close());
  dialer.configure(createTlsIdentity(configurations.a.tls), path);
  const { client, carry } = await accept();
  const relayed = { ...node, port: await freePort(), isDetour: true };
  const connection = connectionTo(await startEcho(t));
  assert((await carry({ kind: "node", node: relayed, connection })) === undefined, "it connects");
  t.equal(await echo(client, "round"), "round");
});

t.test("a protocol violation closes only its own link", async (t) => {
  const { dialer, node, dial, open } = await startMeshPair(t);
  const { client } = await dial(await startEcho(t));
  const frame = (kind: FrameKind, id: number, payload = "") => {
    const bytes = Buffer.alloc(headerBytes + payload.length);
    writeFrame(bytes, 0, { kind, stream: id, payload: Buffer.from(payload) });
    return bytes;
  };
  const unreadTarget = JSON.stringify(connectionTo(await startTcpServer(t, () => undefined)));
  const { data, end } = frameKinds;
  const violations = {
    "not a frame": [Buffer.from("GET / HTTP/1.1\r\n")],
    "an invalid open": [frame(frameKinds.open, 2, "{}")],
    "a reused stream id": [frame(frameKinds.open, 1, unreadTarget)],
    "an unknown stream": [frame(data, 2, "x")],
    "data before the reply": [frame(frameKinds.open, 2, unreadTarget), frame(data, 2, "x")],
    "data after the end": [frame(end, 1), frame(data, 1, "x")],
    "data without credit": Array(384).fill(frame(data, 1, "x".repeat(payloadMaxBytes))),
  };
  for (const [name, frames] of Object.entries(violations)) {
    const link = await dialer.dialMesh(node);
    link.write(frame(frameKinds.open, 1, unreadTarget));
    await once(link, "data");
    link.write(Buffer.concat(frames));
    await untilEnded(link);
    link.destroy();
    t.equal(await echo(client, name), name, name);
  }
  await until(() => open.b === 1, "their connections end");
});
