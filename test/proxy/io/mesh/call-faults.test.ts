import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { nodeId } from "../../../../src/lib/index.ts";
import {
  type FrameKind,
  frameKinds,
  headerBytes,
  payloadMaxBytes,
  writeFrame,
} from "../../../../src/proxy/call-frames.ts";
import {
  connectTimeoutMs,
  linkPingMs,
  linkSilenceMaxMs,
  lostLinkTimeoutMs,
  peerIdleMs,
} from "../../../../src/proxy/io/limits.ts";
import { createTlsIdentity } from "../../../../src/proxy/io/mesh/data-path.ts";
import {
  callTo,
  configurations,
  echoed,
  endingOf,
  startCarriers,
  startEcho,
} from "../../fixtures/carriers.ts";
import { makeAuthority } from "../../fixtures/certificates.ts";
import {
  configuration,
  freePort,
  shortDirectory,
  startTcpServer,
  until,
} from "../../fixtures/rig.ts";

// Five tests wait for a connect timeout.
t.jobs = 5;

/** Returns the result if the promise settles within this event loop turn. */
function atOnce<T>(promise: Promise<T>): Promise<T | "waits"> {
  return Promise.race([promise, new Promise<"waits">((resolve) => setImmediate(resolve, "waits"))]);
}

t.test(
  "a partition costs one timeout, and new and old connections work after it heals",
  async (t) => {
    const { call, accept, wayTo, cable, links } = await startCarriers(t);
    const port = await startEcho(t);
    const old = await call(port);
    cable.cut();
    const { client, carry } = await accept();
    t.equal(await carry(wayTo(port)), "unreachable");
    t.equal(await atOnce(carry(wayTo(port))), "unreachable");
    await until(() => cable.connections > 1, "a probe is lost");
    cable.mend();
    await until(async () => (await carry(wayTo(port))) === undefined, "a connection succeeds");
    t.equal(await echoed(client, "new"), "new");
    t.equal(links[1]?.isSessionReused(), true);
    cable.resend();
    t.equal(await echoed(old.client, "old"), "old");
  },
);

t.test("a partition that heals before the next connection causes no failure", async (t) => {
  const { a, call, cable } = await startCarriers(t);
  const port = await startEcho(t);
  const old = await call(port);
  cable.cut();
  for (const afterMs of [0, linkPingMs]) a.sweep(performance.now() + afterMs);
  await sleep(1.2 * connectTimeoutMs);
  cable.mend();
  t.equal((await call(port)).failure, undefined);
  cable.resend();
  t.equal(await echoed(old.client, "old"), "old");
});

t.test("a node that is unresponsive from the start costs only one timeout", async (t) => {
  const { accept, wayTo, cable } = await startCarriers(t);
  cable.cut();
  const { carry } = await accept();
  t.equal(await carry(wayTo(80)), "unreachable");
  t.equal(await atOnce(carry(wayTo(80))), "unreachable");
});

t.test("a slow authorization does not mark the node unreachable", async (t) => {
  const verdict = Promise.withResolvers<undefined>();
  const { call, cable, open } = await startCarriers(t, async ({ port }) =>
    port === slow ? verdict.promise : undefined,
  );
  const slow = await startEcho(t);
  t.equal((await call(slow)).failure, "absent");
  const { client } = await call(await startEcho(t));
  verdict.resolve(undefined);
  t.equal(await echoed(client, "next"), "next");
  t.strictSame(open, { a: 1, b: 1 });
  t.equal(cable.connections, 1);
});

t.test("a connection on a congested link gets extra time", async (t) => {
  const { call, cable } = await startCarriers(t);
  const port = await startTcpServer(t, (socket) => {
    const talk = setInterval(() => socket.write("more"), 50);
    socket.on("close", () => clearInterval(talk));
  });
  await call(port);
  cable.jam();
  const calling = call(port);
  await sleep(1.2 * connectTimeoutMs);
  cable.resend();
  t.equal((await calling).failure, undefined);
});

t.test("a connection whose link was reset retries on a new one", async (t) => {
  const { call, cable } = await startCarriers(t);
  const port = await startEcho(t);
  const ending = endingOf((await call(port)).client);
  cable.forget();
  t.equal((await call(port)).failure, undefined);
  t.equal(await ending, "ECONNRESET");
});

for (const [side, other] of [
  ["a", "b"],
  ["b", "a"],
] as const) {
  t.test(
    `connections end when ${side} considers ${other} lost, unless its proxy answers a ping`,
    async (t) => {
      const pair = await startCarriers(t);
      const note = (isLost: boolean) =>
        pair[side].updateNodes({ silentNodes: [{ nodeId: nodeId(other), isLost }] });
      const port = await startEcho(t);
      const { client } = await pair.call(port);
      const sweepLater = () => pair[side].sweep(performance.now() + lostLinkTimeoutMs);
      note(true);
      // The pong arrives before the second echo.
      for (const word of ["one", "two"]) await echoed(client, word);
      sweepLater();
      t.equal(await echoed(client, "alive"), "alive");
      pair.cable.cut();
      note(false);
      sweepLater();
      t.equal(pair.open[side], 1, "a suspect node keeps its connections");
      note(true);
      sweepLater();
      await t.resolves(until(() => pair.open[side] === 0, "the connection ends"));
    },
  );

  t.test(`${side} closes a link on which ${other} is silent for a minute`, async (t) => {
    const pair = await startCarriers(t);
    await pair.call(await startEcho(t));
    pair.cable.cut();
    for (const nowMs of [0, linkPingMs, linkSilenceMaxMs]) pair[side].sweep(nowMs);
    await t.resolves(until(() => pair.open[side] === 0, "the connection ends"));
  });

  t.test(
    `once ${side} knows that ${other} was removed, connections are reset and refused`,
    async (t) => {
      const { a, edge, call } = await startCarriers(t);
      const port = await startEcho(t);
      const { client } = await call(port);
      if (side === "a") a.updateNodes({ silentNodes: [], removedNodes: [nodeId(other)] });
      else edge.refuse([nodeId(other)]);
      t.equal(await endingOf(client), "ECONNRESET");
      t.equal((await call(port)).failure, "unreachable");
    },
  );
}

t.test("another cluster's certificate cannot open a link", async (t) => {
  const { dialer, call, links } = await startCarriers(t);
  const foreign = await (await makeAuthority("other")).issue(nodeId("a"));
  dialer.configure(createTlsIdentity({ ...foreign, ca: configurations.a.tls.ca }), undefined);
  t.equal((await call(80)).failure, "unreachable");
  t.equal(links.length, 0);
});

t.test(
  "an idle connection survives hours and certificate rotation, and an unused link closes",
  async (t) => {
    const { a, dialer, edge, call, cable, links, open } = await startCarriers(t);
    const { client } = await call(await startEcho(t));
    dialer.configure(createTlsIdentity((await configuration("a")).tls), undefined);
    edge.reconfigure(await configuration("b"));
    for (let hour = 0; hour < 3; hour++) {
      const ping = new Promise((resolve) => {
        cable.tap = resolve;
      });
      for (const afterMs of [0, linkPingMs]) a.sweep(hour * 3_600_000 + afterMs);
      await ping;
      t.equal(await echoed(client, "there"), "there");
    }
    client.end();
    await until(() => open.a === 0, "the connection ends");
    a.sweep(performance.now() + peerIdleMs);
    await until(() => links[0]?.destroyed === true, "the link ends");
  },
);

t.test("a dial-out-only node is reached through the daemons' relay", async (t) => {
  const { dialer, cable, edgePort, node, accept } = await startCarriers(t);
  const path = join(shortDirectory(t), "relay");
  const daemons = createServer(async (socket) => {
    await once(
      socket.on("error", () => undefined),
      "readable",
    );
    t.equal(String(socket.read(2)), "b\n");
    cable.join(socket, edgePort);
  }).listen(path);
  t.teardown(() => daemons.close());
  dialer.configure(createTlsIdentity(configurations.a.tls), path);
  const { client, carry } = await accept();
  const detour = { ...node, port: await freePort(), isDetour: true };
  await carry({ kind: "node", node: detour, connection: callTo(await startEcho(t)) });
  t.equal(await echoed(client, "round"), "round");
});

t.test("a protocol violation closes only its own link", async (t) => {
  const { dialer, node, call, open } = await startCarriers(t);
  const { client } = await call(await startEcho(t));
  const frame = (kind: FrameKind, id: number, payload = "") => {
    const bytes = Buffer.alloc(headerBytes + payload.length);
    writeFrame(bytes, 0, { kind, stream: id, payload: Buffer.from(payload) });
    return bytes;
  };
  const deaf = JSON.stringify(callTo(await startTcpServer(t, () => undefined)));
  const { data, end } = frameKinds;
  const breaches = {
    "not a frame": [Buffer.from("GET / HTTP/1.1\r\n")],
    "an invalid open": [frame(frameKinds.open, 2, "{}")],
    "a reused stream id": [frame(frameKinds.open, 1, deaf)],
    "an unknown stream": [frame(data, 2, "x")],
    "data before the reply": [frame(frameKinds.open, 2, deaf), frame(data, 2, "x")],
    "data after the end": [frame(end, 1), frame(data, 1, "x")],
    "data without credit": Array(384).fill(frame(data, 1, "x".repeat(payloadMaxBytes))),
  };
  for (const [name, frames] of Object.entries(breaches)) {
    const link = await dialer.dialMesh(node);
    link.write(frame(frameKinds.open, 1, deaf));
    await once(link, "data");
    link.write(Buffer.concat(frames));
    await endingOf(link);
    link.destroy();
    t.equal(await echoed(client, name), name, name);
  }
  await until(() => open.b === 1, "their connections end");
});
