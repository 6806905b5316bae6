import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { buffer } from "node:stream/consumers";
import t, { type Test } from "tap";
import { Cell, nodeId, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { nodeWarning } from "../../../src/model/reasons/warning.ts";
import { emptyClusterState, type Observations } from "../../../src/model/state/index.ts";
import { createEcho, type Echo, findMtuBlackHole } from "../../../src/node/report/mtu-probe.ts";
import { watchPathMtu } from "../../../src/node/report/mtu-watch.ts";
import { mtuProbeFirst } from "../../../src/proxy/cluster-port-protocols.ts";
import { splitPeerAddress } from "../../../src/transport/io/peer-address.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterNode } from "../../builders.ts";
import { reportEntry } from "../../model/state/reports.ts";
import { startNodes } from "../../transport/real-nodes.ts";

const { signal } = new AbortController();
const pathWith =
  (mtu: number): Echo =>
  async (bytes) =>
    bytes <= mtu ? "prompt" : "silent";

t.test("a black hole is measured as the largest common MTU that passes", async (t) => {
  const found = [600, 1280, 1436, 1500, 8950, 9000].map((mtu) => findMtuBlackHole(pathWith(mtu)));
  t.strictSame(await Promise.all(found), [576, 1280, 1420, 1500, 8900, undefined]);
});

t.test("one failed connection does not lower the measured MTU", async (t) => {
  const failing = new Set([1280]);
  const echo: Echo = async (bytes) => (failing.delete(bytes) ? "failed" : pathWith(1280)(bytes));
  t.equal(await findMtuBlackHole(echo), 1280);
});

t.test("a dead, hung or slow node and packet loss are no black hole", async (t) => {
  t.equal(await findMtuBlackHole(async () => "failed"), undefined);
  t.equal(await findMtuBlackHole(async () => "silent"), undefined);
  t.equal(await findMtuBlackHole(async (bytes) => (bytes < 1_000 ? "late" : "silent")), undefined);
  const random = seededRandom(1);
  const lossy: Echo = async () => (random.next() < 0.1 ? "silent" : "prompt");
  const found = await Promise.all(Array.from({ length: 5_000 }, () => findMtuBlackHole(lossy)));
  t.strictSame(new Set(found), new Set([undefined]));
});

t.test("the cluster port echoes a probe", async (t) => {
  const { nodes, relay } = await startNodes(t, 2, ["current", "current"]);
  const [a, b] = nodes;
  const socket = connect(splitPeerAddress((a && b && relay(a.self, b.self)?.address) ?? ""));
  const probe = Buffer.alloc(1_448, mtuProbeFirst);
  socket.write(probe);
  t.ok(probe.equals(await buffer(socket)));
});

t.test("a probe tells a response from silence and from a closed connection", async (t) => {
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.once("data", ({ length }) => {
      if (length < 600) socket.end();
      else if (length <= 1_228) socket.end("x");
    });
  });
  t.teardown(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const echo = createEcho(`127.0.0.1:${(server.address() as AddressInfo).port}`, { signal });
  t.equal(await echo(576), "failed");
  t.match(await echo(1_280), /prompt|late/);
  t.equal(await echo(1_281), "silent");
});

/** Watches from n1. `mtus` holds the black holes by peer. */
function startWatch(t: Test, count: number) {
  const nodes = Array.from({ length: count }, (_, index) => `n${index + 1}`).map((name) => ({
    ...clusterNode(name),
    address: name,
  }));
  const clock = new VirtualClock();
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const mtus = new Map<string, number>();
  const unreached: string[] = [];
  const sent: number[] = [];
  const observations = new Cell<Observations>({
    members: new Map(nodes.map(({ id }) => [id, { status: "alive", sinceMs: 0 }])),
    reports: new Map(),
  });
  const warnings = watchPathMtu({
    self: nodeId("n1"),
    state: new Cell({ ...emptyClusterState, nodes: new Map(nodes.map((node) => [node.id, node])) }),
    observations,
    unreached: () => unreached.map(nodeId),
    createEcho: (address) => (bytes) => {
      sent.push(bytes);
      return pathWith(mtus.get(address) ?? Infinity)(bytes);
    },
    clock,
    random: seededRandom(1),
    logger: silentLogger,
    signal: stop.signal,
  });
  return { clock, mtus, unreached, sent, warnings, observations };
}

t.test("a black hole to a healthy peer is reported, and cleared once it is fixed", async (t) => {
  const { clock, mtus, warnings } = startWatch(t, 3);
  await clock.advance(1);
  mtus.set("n3", 1_280);
  await clock.advance(45_000);
  t.match(warnings.get()[0], {
    reason: "mtu_black_hole",
    message: /and n3: .* 1280 bytes.*mtu 1280/,
  });
  mtus.clear();
  await clock.advance(25_000);
  t.strictSame(warnings.get(), []);
});

t.test(
  "among 500 nodes, a round sends one probe, and a stuck peer does not wait its turn",
  async (t) => {
    const { clock, mtus, unreached, sent, warnings } = startWatch(t, 500);
    await clock.advance(59_000);
    t.strictSame(sent, [1_600, 1_600, 1_600]);
    mtus.set("n77", 8_950);
    unreached.push("n77");
    await clock.advance(20_000);
    t.match(warnings.get()[0]?.message, /and n77: .* 8900 bytes/);
  },
);

t.test("a node adds no warning when five others report a black hole", async (t) => {
  const { clock, mtus, warnings, observations } = startWatch(t, 7);
  const report = { warnings: [nodeWarning("mtu_black_hole", "reported")] };
  const reports = new Map([2, 3, 4, 5, 6].map((index) => reportEntry(`n${index}`, report)));
  observations.set({ ...observations.get(), reports });
  mtus.set("n7", 1_280);
  await clock.advance(200_000);
  t.strictSame(warnings.get(), []);
});
