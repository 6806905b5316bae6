import { PassThrough } from "node:stream";
import { setImmediate as endOfTurn } from "node:timers/promises";
import t, { type Test } from "tap";
import { linkBacklogFramesMax } from "../../../../src/proxy/io/limits.ts";
import { LinkOutbox } from "../../../../src/proxy/io/mesh/outbox.ts";
import { DeferredRead } from "../../../../src/proxy/io/sockets/deferred-read.ts";
import { ioBatcher } from "../../../../src/proxy/io/sockets/io-batcher.ts";
import {
  frameKinds,
  headerBytes,
  MeshFrameReader,
  payloadMaxBytes,
} from "../../../../src/proxy/mesh-frames.ts";
import { until } from "../../fixtures/harness.ts";

const { data, end, opened, pong } = frameKinds;
const empty = new Uint8Array();

function outboxOn(socket: PassThrough): LinkOutbox {
  return new LinkOutbox({
    get isWritable() {
      return socket.writable;
    },
    write: (bytes, onSent) => socket.write(bytes, onSent),
    destroy: () => socket.destroy(),
  });
}

/** An outbox whose writes complete immediately. */
function instantOutbox(t: Test, onWrite: (bytes: Uint8Array) => void): LinkOutbox {
  return new LinkOutbox({
    isWritable: true,
    write: (bytes, onSent) => {
      onWrite(bytes);
      onSent();
    },
    destroy: () => t.fail("the connection was closed"),
  });
}

t.test(
  "on a congested link, senders wait and control frames overtake data, but end frames do not",
  async (t) => {
    const socket = new PassThrough({ highWaterMark: 1 });
    const outbox = outboxOn(socket);
    let [taken, wakes] = [0, 0];
    while (outbox.add(data, 1, new Uint8Array(payloadMaxBytes), () => wakes++)) taken++;
    outbox.add(end, 1, empty);
    outbox.add(opened, 2, empty);
    const kinds: number[] = [];
    const reader = new MeshFrameReader(({ kind }) => kinds.push(kind) > 0);
    socket.on("data", (chunk) => reader.read(chunk));
    await until(() => outbox.isEmpty, "all frames are sent");
    t.strictSame(kinds, [data, data, opened, ...Array(taken - 1).fill(data), end]);
    t.equal(wakes, 1);
  },
);

t.test(
  "maximum-size frames are written in pairs, and a leftover at the end of the turn",
  async (t) => {
    const writes: number[] = [];
    const write = ({ length }: Uint8Array) => writes.push(length / (headerBytes + payloadMaxBytes));
    const outbox = instantOutbox(t, write);
    for (let i = 0; i < 5; i++) outbox.add(data, 1, new Uint8Array(payloadMaxBytes));
    t.strictSame(writes, [2, 2]);
    await endOfTurn();
    t.strictSame(writes, [2, 2, 1]);
  },
);

t.test("short frames are batched per turn, and sent immediately on a quiet link", async (t) => {
  const writes: number[] = [];
  const write = (bytes: Uint8Array) => writes.push(bytes.length / headerBytes);
  const outbox = instantOutbox(t, write);
  for (let i = 0; i < 5; i++) outbox.add(data, 1, empty);
  t.strictSame(writes, []);
  await endOfTurn();
  t.strictSame(writes, [5]);
  let atOnce = 0;
  for (let i = 0; i < 100; i++) {
    outbox.add(data, 1, empty);
    if (outbox.isEmpty) atOnce++;
    await endOfTurn();
  }
  t.ok(atOnce >= 90, `${atOnce} of 100`);
  t.equal(writes.length, 101);
});

t.test("a turn's link writes are flushed before its link reads are delivered", async (t) => {
  const order: string[] = [];
  const write = () => order.push("sent");
  const outbox = instantOutbox(t, write);
  const read = new DeferredRead(ioBatcher.lateReads, {
    onDeferredRead: (borrowed) => order.push(`${borrowed}`),
  });
  while (!read.defer(Buffer.from("came")));
  outbox.add(data, 1, empty);
  await endOfTurn();
  t.strictSame(order, ["sent", "came"]);
});

t.test("no frame overtakes the open frame of its stream", async (t) => {
  const socket = new PassThrough({ highWaterMark: 1 });
  const outbox = outboxOn(socket);
  for (let stream = 1; stream <= 1_000; stream++) {
    outbox.add(frameKinds.open, stream, new Uint8Array(1_000));
    outbox.add(frameKinds.reset, stream, empty);
  }
  const last = new Map<number, number>();
  const reader = new MeshFrameReader(({ kind, stream }) => last.set(stream, kind).size > 0);
  socket.on("data", (chunk) => reader.read(chunk));
  await until(() => outbox.isEmpty, "all frames are sent");
  t.equal([...last.values()].filter((kind) => kind === frameKinds.reset).length, 1_000);
});

t.test("a peer that never reads is disconnected at the frame limit", async (t) => {
  const socket = new PassThrough({ highWaterMark: 1 });
  const outbox = outboxOn(socket);
  for (let i = 0; i < linkBacklogFramesMax; i++) outbox.add(pong, 0, empty);
  t.notOk(socket.destroyed);
  outbox.add(pong, 0, empty);
  t.ok(socket.destroyed);
});
