import { randomBytes } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import type { Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import t, { type Test } from "tap";
import {
  assert,
  nodeId,
  type Random,
  randomBelow,
  seededRandom,
} from "../../../../src/lib/index.ts";
import {
  bulkLinkIdleMs,
  bulkLinksPerPeerMax,
  moveAfterBytes,
  peerIdleMs,
} from "../../../../src/proxy/io/limits.ts";
import { resetAppSocket } from "../../../../src/proxy/io/mesh/splice.ts";
import { freshSeed, perTier } from "../../../tier.ts";
import { until } from "../../fixtures/harness.ts";
import { echo, startEcho, startMeshPair, startTask, untilEnded } from "../../fixtures/mesh-pair.ts";

type Pair = Awaited<ReturnType<typeof startMeshPair>>;

const content = randomBytes(8 * moveAfterBytes);

async function connectEnds(t: Test, pair: Pair) {
  const { port, accepted } = await startTask(t);
  const { client } = await pair.dial(port);
  return { client, task: await accepted };
}

/** Sends `content`, and returns whether it arrived intact. */
async function transfer(from: Socket, to: Socket): Promise<boolean> {
  const chunks: Buffer[] = [];
  const target = to.bytesRead + content.length;
  const collect = (chunk: Buffer) => chunks.push(chunk);
  to.on("data", collect);
  from.write(content);
  await until(() => to.bytesRead === target, "the content arrives");
  to.off("data", collect);
  return Buffer.concat(chunks).equals(content);
}

/** The bytes that the nth link has carried, in both directions. */
function bytesOn({ network }: Pair, link: number): number {
  return network.sockets
    .slice(2 * link, 2 * link + 2)
    .reduce((sum, each) => sum + each.bytesRead, 0);
}

/** Repeats a transfer until one leaves the shared link unused. */
function sendUntilMoved(pair: Pair, from: Socket, to: Socket): Promise<void> {
  return until(async () => {
    const before = bytesOn(pair, 0);
    assert(await transfer(from, to), "the content is intact");
    return bytesOn(pair, 0) === before;
  }, "the stream has moved");
}

for (const direction of ["download", "upload"]) {
  t.test(`a long ${direction} moves to a link whose stall delays no other stream`, async (t) => {
    const pair = await startMeshPair(t);
    const { client, task } = await connectEnds(t, pair);
    const [from, to] = direction === "upload" ? [client, task] : [task, client];
    await sendUntilMoved(pair, from, to);
    for (const socket of pair.network.sockets.slice(2)) socket.pause();
    const stalled = transfer(from, to);
    t.equal(await echo((await pair.dial(await startEcho(t))).client, "small"), "small");
    t.strictSame(pair.open, { a: 2, b: 2 }, "a moved stream still counts for draining");
    pair.network.resume();
    t.ok(await stalled);
  });
}

t.test("a stream of short messages stays on the shared link, whatever their total", async (t) => {
  const pair = await startMeshPair(t);
  const { client } = await pair.dial(await startEcho(t));
  while (client.bytesRead < 2 * moveAfterBytes) await echo(client, "x".repeat(4_000));
  t.equal(pair.network.connections, 1);
});

t.test("a bulk link is reused, outlives the shared link, and closes when idle", async (t) => {
  const pair = await startMeshPair(t);
  const first = await connectEnds(t, pair);
  await sendUntilMoved(pair, first.task, first.client);
  first.client.resetAndDestroy();
  t.equal(await untilEnded(first.task), "ECONNRESET");
  const { client, task } = await connectEnds(t, pair);
  await sendUntilMoved(pair, task, client);
  t.equal(pair.network.connections, 2);
  const laterMs = performance.now() + peerIdleMs;
  pair.a.sweep(laterMs);
  await until(() => pair.links[0]?.destroyed === true, "the shared link closes");
  t.ok(await transfer(task, client));
  pair.a.sweep(laterMs);
  t.ok(await transfer(client, task));
  for (const socket of [client, task]) socket.end();
  await until(() => pair.open.a + pair.open.b === 0, "the connection ends");
  pair.a.sweep(Math.ceil(laterMs) + bulkLinkIdleMs);
  await until(() => pair.links[1]?.destroyed === true, "the bulk link closes");
});

t.test("streams beyond the limit share the bulk links", async (t) => {
  const pair = await startMeshPair(t);
  for (let i = 0; i < bulkLinksPerPeerMax + 2; i += 1) {
    const { client, task } = await connectEnds(t, pair);
    await sendUntilMoved(pair, task, client);
  }
  t.equal(pair.network.connections, 1 + bulkLinksPerPeerMax);
});

t.test("removing a node resets its moved streams", async (t) => {
  for (const [side, other] of [
    ["a", "b"],
    ["b", "a"],
  ] as const) {
    const pair = await startMeshPair(t);
    const { client, task } = await connectEnds(t, pair);
    await sendUntilMoved(pair, task, client);
    pair[side].updateNodes({ silentNodes: [], removedNodes: [nodeId(other)] });
    t.strictSame(await Promise.all([client, task].map(untilEnded)), ["ECONNRESET", "ECONNRESET"]);
  }
});

t.test("a stream stays on the shared link if the dial fails, and moves later", async (t) => {
  const pair = await startMeshPair(t);
  const { client, task } = await connectEnds(t, pair);
  const dials = t.capture(pair.dialer, "dialMesh", () => Promise.reject(new Error("refused")));
  await until(async () => (await transfer(task, client)) && dials().length > 0, "a dial fails");
  t.ok(await transfer(task, client));
  dials.restore();
  await t.resolves(sendUntilMoved(pair, task, client));
});

t.test("only the same two proxies can continue a stream", async (t) => {
  for (const change of ["hot restart", "other node"]) {
    const [pair, successor] = [await startMeshPair(t), await startMeshPair(t)];
    const { client, task } = await connectEnds(t, pair);
    const serve = pair.b.serve.bind(pair.b);
    pair.b.serve = (socket, nodes) =>
      change === "hot restart" ? successor.b.serve(socket, nodes) : serve(socket, [nodeId("c")]);
    const hasReplied = () => (pair.links[1]?.bytesWritten ?? 0) > 0;
    await until(async () => (await transfer(task, client)) && hasReplied(), "a move is tried");
    const before = bytesOn(pair, 0);
    t.ok(await transfer(task, client), change);
    t.ok(bytesOn(pair, 0) - before > content.length, change);
  }
});

t.test("a fast UDP flow moves to a bulk link", async (t) => {
  const pair = await startMeshPair(t);
  const task = createSocket("udp4");
  t.teardown(() => task.close());
  await once(task.bind(0, "127.0.0.1"), "listening");
  const listener = { onDatagram: () => undefined, onClose: () => undefined };
  const flow = await pair.a.openFlow(pair.routeTo(task.address().port, "node", "udp"), listener);
  assert(typeof flow !== "string", "the flow opens");
  const moving = until(async () => {
    flow.send(content.subarray(0, 60_000));
    await once(task, "message");
    return bytesOn(pair, 1) > moveAfterBytes;
  }, "datagrams use the bulk link");
  await t.resolves(moving);
});

/** One application: sends a prefix of `content` in random pieces, and records what arrives. */
function createApplication(socket: Socket, size: number, random: Random) {
  const chunks: Buffer[] = [];
  const application = {
    size,
    ending: "",
    received: () => Buffer.concat(chunks),
    step: () => {
      if (!socket.writable) return;
      const from = socket.bytesWritten;
      const length = 1 + randomBelow(random, 2 ** (10 + randomBelow(random, 11)));
      if (from < size) socket.write(content.subarray(from, Math.min(size, from + length)));
      else socket.end();
    },
  };
  socket.on("data", (chunk: Buffer) => chunks.push(chunk));
  void untilEnded(socket).then((ending) => {
    application.ending = ending;
  });
  return application;
}

/** Stalls each direction of each link at random, so that the links overtake each other. */
async function runHandOver(t: Test, seed: number) {
  const random = seededRandom(seed);
  const pick = <T>(all: readonly T[]) => all[randomBelow(random, all.length)];
  const pair = await startMeshPair(t);
  const { client, task } = await connectEnds(t, pair);
  const sizes = [content.length, randomBelow(random, pick([1, 1_000, content.length]) ?? 1)];
  if (random.next() < 0.5) sizes.reverse();
  const ends = [client, task].map((socket, i) => createApplication(socket, sizes[i] ?? 0, random));
  const fault = pick(["none", "none", "reset", "cut"]);
  let stepsToFault = randomBelow(random, 60);
  while (pair.open.a + pair.open.b > 0 || !(client.destroyed && task.destroyed)) {
    for (const end of ends) end.step();
    for (const [i, socket] of pair.network.sockets.entries()) {
      if (random.next() < (i < 2 ? 0.95 : 0.3)) socket.pause();
      else socket.resume();
    }
    if (pair.links.length > 1 && stepsToFault-- === 0) {
      if (fault === "reset") resetAppSocket(pick([client, task]) ?? client);
      if (fault === "cut") pick(pair.links)?.destroy();
    }
    await nextTurn();
  }
  for (const [i, end] of ends.entries()) {
    const received = end.received();
    const name = `seed ${seed}, fault ${fault}, end ${i}`;
    t.ok(received.equals(content.subarray(0, received.length)), `${name}: bytes are in order`);
    if (fault === "none")
      t.strictSame([end.ending, received.length], ["end", ends[1 - i]?.size], name);
  }
  return { hasMoved: bytesOn(pair, 1) > 20_000 };
}

t.test("a move loses and reorders nothing, and a fault during it ends both sides", async (t) => {
  const [first, count] = [freshSeed(), perTier({ gate: 24, full: 60, long: 500 })];
  let moves = 0;
  for (let seed = first; seed < first + count; seed += 1) {
    if ((await runHandOver(t, seed)).hasMoved) moves += 1;
  }
  t.ok(moves >= count / 4, `${moves} of ${count} streams moved`);
});
