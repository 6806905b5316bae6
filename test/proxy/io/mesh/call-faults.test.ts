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
  linkDoubtMs,
  linkPingMs,
  linkSilenceMaxMs,
  peerIdleMs,
} from "../../../../src/proxy/io/limits.ts";
import { tlsIdentity } from "../../../../src/proxy/io/mesh/data-path.ts";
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

// Five of them wait for a connect timeout.
t.jobs = 5;

/** What it gives without any waiting. */
function atOnce<T>(promise: Promise<T>): Promise<T | "waits"> {
  return Promise.race([promise, new Promise<"waits">((resolve) => setImmediate(resolve, "waits"))]);
}

t.test("a cut costs one timeout; after it new calls pass, and old ones go on", async (t) => {
  const { call, accept, wayTo, cable, links } = await startCarriers(t);
  const port = await startEcho(t);
  const old = await call(port);
  cable.cut();
  const { client, carry } = await accept();
  t.equal(await carry(wayTo(port)), "unreachable");
  t.equal(await atOnce(carry(wayTo(port))), "unreachable");
  await until(() => cable.connections > 1, "a probe is lost");
  cable.mend();
  await until(async () => (await carry(wayTo(port))) === undefined, "a call passes");
  t.equal(await echoed(client, "new"), "new");
  t.equal(links[1]?.isSessionReused(), true);
  cable.resend();
  t.equal(await echoed(old.client, "old"), "old");
});

t.test("a cut that is over before the next call costs nothing", async (t) => {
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

t.test("a node that is frozen from the start costs one timeout too", async (t) => {
  const { accept, wayTo, cable } = await startCarriers(t);
  cable.cut();
  const { carry } = await accept();
  t.equal(await carry(wayTo(80)), "unreachable");
  t.equal(await atOnce(carry(wayTo(80))), "unreachable");
});

t.test("a call that is judged too late does not count against the node", async (t) => {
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

t.test("a call that is held up on a busy line is waited for", async (t) => {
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

t.test("the call that finds its link forgotten gets a new one", async (t) => {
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
  t.test(`calls end when ${side} has lost ${other}, unless its proxy answers`, async (t) => {
    const pair = await startCarriers(t);
    const note = (isLost: boolean) =>
      pair[side].noteNodes({ silentNodes: [{ nodeId: nodeId(other), isLost }] });
    const port = await startEcho(t);
    const { client } = await pair.call(port);
    const sweepLater = () => pair[side].sweep(performance.now() + linkDoubtMs);
    note(true);
    // The answer to the ping is here before the second of them.
    for (const word of ["one", "two"]) await echoed(client, word);
    sweepLater();
    t.equal(await echoed(client, "alive"), "alive");
    pair.cable.cut();
    note(false);
    sweepLater();
    t.equal(pair.open[side], 1, "a suspicion ends nothing");
    note(true);
    sweepLater();
    await t.resolves(until(() => pair.open[side] === 0, "the call ends"));
  });

  t.test(`${side} gives up a link on which ${other} says nothing for a minute`, async (t) => {
    const pair = await startCarriers(t);
    await pair.call(await startEcho(t));
    pair.cable.cut();
    for (const nowMs of [0, linkPingMs, linkSilenceMaxMs]) pair[side].sweep(nowMs);
    await t.resolves(until(() => pair.open[side] === 0, "the call ends"));
  });

  t.test(`when ${side} knows ${other} as removed, calls are cut and refused`, async (t) => {
    const { a, edge, call } = await startCarriers(t);
    const port = await startEcho(t);
    const { client } = await call(port);
    if (side === "a") a.noteNodes({ silentNodes: [], removedNodes: [nodeId(other)] });
    else edge.refuse([nodeId(other)]);
    t.equal(await endingOf(client), "ECONNRESET");
    t.equal((await call(port)).failure, "unreachable");
  });
}

t.test("a certificate of another cluster brings no call", async (t) => {
  const { dialer, call, links } = await startCarriers(t);
  const foreign = await (await makeAuthority("other")).issue(nodeId("a"));
  dialer.configure(tlsIdentity({ ...foreign, ca: configurations.a.tls.ca }), undefined);
  t.equal((await call(80)).failure, "unreachable");
  t.equal(links.length, 0);
});

t.test("an idle call outlasts hours and new certificates; an idle link ends", async (t) => {
  const { a, dialer, edge, call, cable, links, open } = await startCarriers(t);
  const { client } = await call(await startEcho(t));
  dialer.configure(tlsIdentity((await configuration("a")).tls), undefined);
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
  await until(() => open.a === 0, "the call ends");
  a.sweep(performance.now() + peerIdleMs);
  await until(() => links[0]?.destroyed === true, "the link ends");
});

t.test("a node that only dials out is called by way of the daemons", async (t) => {
  const { dialer, cable, edgePort, node, accept } = await startCarriers(t);
  const path = join(shortDirectory(t), "detour");
  const daemons = createServer(async (socket) => {
    await once(
      socket.on("error", () => undefined),
      "readable",
    );
    t.equal(String(socket.read(2)), "b\n");
    cable.join(socket, edgePort);
  }).listen(path);
  t.teardown(() => daemons.close());
  dialer.configure(tlsIdentity(configurations.a.tls), path);
  const { client, carry } = await accept();
  const detour = { ...node, port: await freePort(), isDetour: true };
  await carry({ kind: "node", node: detour, call: callTo(await startEcho(t)) });
  t.equal(await echoed(client, "round"), "round");
});

t.test("frames that break the protocol end their link, and no other", async (t) => {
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
    "no frame": [Buffer.from("GET / HTTP/1.1\r\n")],
    "no call": [frame(frameKinds.open, 2, "{}")],
    "a number twice": [frame(frameKinds.open, 1, deaf)],
    "a stream that never was": [frame(data, 2, "x")],
    "data before the answer": [frame(frameKinds.open, 2, deaf), frame(data, 2, "x")],
    "data after the end": [frame(end, 1), frame(data, 1, "x")],
    "data without credit": Array(384).fill(frame(data, 1, "x".repeat(payloadMaxBytes))),
  };
  for (const [name, frames] of Object.entries(breaches)) {
    const link = await dialer.dialCalls(node);
    link.write(frame(frameKinds.open, 1, deaf));
    await once(link, "data");
    link.write(Buffer.concat(frames));
    await endingOf(link);
    link.destroy();
    t.equal(await echoed(client, name), name, name);
  }
  await until(() => open.b === 1, "their calls end");
});
