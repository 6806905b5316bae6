import t, { type Test } from "tap";
import { WatchStreams } from "../../src/gossip/watch-streams.ts";
import { type NodeId, nodeId } from "../../src/lib/index.ts";
import { createMemoryNetwork, type PeerNetwork } from "../../src/transport/index.ts";

const watcher = nodeId("watcher");
const watched = nodeId("watched");
const protocol = "/skein/watch/1";
const ping = Buffer.from("ping");

/** Connects a watcher to a watched node and records the events. */
function setUp(t: Test, serve?: (network: PeerNetwork) => void) {
  const stopping = new AbortController();
  t.teardown(() => stopping.abort(new Error("the test ends")));
  const network = createMemoryNetwork();
  const ends = { watcher: network.join(watcher), watched: network.join(watched) };
  const opened: NodeId[] = [];
  const acks: string[] = [];
  const broken: NodeId[] = [];
  const watch = (end: PeerNetwork) =>
    new WatchStreams({
      network: {
        ...{ self: end.self, connected: end.connected },
        drop: (peer) => end.drop(peer),
        request: (...args) => end.request(...args),
        handle: (...args) => end.handle(...args),
        publish: (...args) => end.publish(...args),
        subscribe: (...args) => end.subscribe(...args),
        handleStream: (...args) => end.handleStream(...args),
        openStream: (to, ...args) => {
          opened.push(to);
          return end.openStream(to, ...args);
        },
        [Symbol.asyncDispose]: () => end[Symbol.asyncDispose](),
      },
      handlePing: (from, body) => Buffer.from(`${from} sent ${Buffer.from(body)}`),
      onAck: (_, ack) => acks.push(Buffer.from(ack).toString()),
      onBroken: (node) => broken.push(node),
      signal: stopping.signal,
    });
  const streams = watch(ends.watcher);
  if (serve === undefined) watch(ends.watched);
  else serve(ends.watched);
  const sendPing = (signal: AbortSignal = stopping.signal) => streams.ping(watched, ping, signal);
  return { ...ends, network, streams, sendPing, opened, acks, broken, stopping };
}

t.test("pings share one stream", async (t) => {
  const { sendPing, opened, acks, broken } = setUp(t);
  for (let round = 0; round < 20; round += 1) await sendPing();
  t.strictSame(opened, [watched]);
  t.strictSame(
    acks,
    Array.from({ length: 20 }, () => "watcher sent ping"),
  );
  t.strictSame(broken, []);
});

t.test("a broken stream is reported immediately, and the next ping opens a new one", async (t) => {
  const { sendPing, watcher: end, opened, broken, acks } = setUp(t);
  await sendPing();
  end.drop(watched);
  await new Promise(setImmediate);
  t.strictSame(broken, [watched]);
  await sendPing();
  t.equal(opened.length, 2);
  t.equal(acks.length, 2);
});

t.test("a ping is retried on a new stream if its stream breaks", async (t) => {
  let streams = 0;
  const { sendPing, opened, broken, acks } = setUp(t, (network) =>
    network.handleStream(protocol, async (_, stream) => {
      streams += 1;
      const isFirst = streams === 1;
      let received = 0;
      for await (const frame of stream.frames()) {
        received += 1;
        if (isFirst && received === 2) throw new Error("this one breaks");
        await stream.send(frame, { signal: new AbortController().signal });
      }
    }),
  );
  await sendPing();
  await sendPing();
  t.equal(opened.length, 2);
  t.equal(acks.length, 2);
  t.strictSame(broken, [], "not reported, since a ping was in flight");
});

t.test("a ping to an unreachable member fails as unreachable", async (t) => {
  const { sendPing, network, broken } = setUp(t);
  network.cut(watcher, watched);
  await t.rejects(sendPing(), { code: "unreachable" });
  t.strictSame(broken, []);
});

t.test("a stream is replaced after five unacknowledged pings", async (t) => {
  let ignoresPings = true;
  const { sendPing, opened, streams } = setUp(t, (network) =>
    network.handleStream(protocol, async (_, stream) => {
      const isIgnoring = ignoresPings;
      for await (const frame of stream.frames()) {
        if (!isIgnoring) await stream.send(frame, { signal: new AbortController().signal });
      }
    }),
  );
  for (let round = 0; round < 5; round += 1) {
    const timeout = new AbortController();
    const pending = sendPing(timeout.signal);
    setImmediate(() => timeout.abort(new Error("too late")));
    await t.rejects(pending, { message: "too late" });
  }
  t.equal(opened.length, 1, "a late ack would still count");
  await t.rejects(sendPing(AbortSignal.abort(new Error("too late"))), { message: "too late" });
  t.equal(streams.hasOpenStream(watched), false, "closed even if no new one can be opened");
  ignoresPings = false;
  await sendPing();
  t.equal(opened.length, 3);
});

t.test("a watcher's new stream replaces its old one", async (t) => {
  const { watcher: end, stopping } = setUp(t);
  const { signal } = stopping;
  const first = await end.openStream(watched, protocol, { signal });
  const second = await end.openStream(watched, protocol, { signal });
  const firstEnds = t.rejects(Array.fromAsync(first.frames()), { code: "unreachable" });
  await second.send(ping, { signal });
  for await (const ack of second.frames()) {
    t.equal(Buffer.from(ack).toString(), "watcher sent ping");
    break;
  }
  await firstEnds;
});

t.test("an oversized frame ends the stream", async (t) => {
  const { watcher: end, stopping } = setUp(t);
  const { signal } = stopping;
  const stream = await end.openStream(watched, protocol, { signal });
  const ended = t.rejects(Array.fromAsync(stream.frames()), { code: "unreachable" });
  await stream.send(new Uint8Array(2_000), { signal });
  await ended;
});

t.test("release closes the member's stream", async (t) => {
  const { sendPing, streams, opened, broken } = setUp(t);
  await sendPing();
  streams.release(watched);
  await new Promise(setImmediate);
  t.strictSame(broken, [], "it is not reported as broken");
  await sendPing();
  t.equal(opened.length, 2);
});

t.test("a ping fails when the new stream breaks, too, and leaves nothing open", async (t) => {
  const { sendPing, streams, broken } = setUp(t, (network) =>
    network.handleStream(protocol, async (_, stream) => {
      for await (const _ping of stream.frames()) await stream.close();
    }),
  );
  await t.rejects(sendPing(), { code: "timed_out" });
  t.strictSame([streams.hasOpenStream(watched), broken], [false, []]);
});

t.test("an ack is limited to 1,024 bytes", async (t) => {
  const { streams, stopping, acks } = setUp(t);
  const pingWithAckSize = (bytes: number) =>
    streams.ping(watched, Buffer.alloc(bytes - "watcher sent ".length), stopping.signal);
  await pingWithAckSize(1_024);
  await t.rejects(pingWithAckSize(1_025), { code: "timed_out" });
  t.strictSame(
    acks.map(({ length }) => length),
    [1_024],
  );
});

t.test("a stream that its watcher closes is closed in return", async (t) => {
  const { watcher: end, stopping } = setUp(t);
  const stream = await end.openStream(watched, protocol, stopping);
  await stream.close();
  t.strictSame(await Array.fromAsync(stream.frames()), []);
});

t.test("stopping ends an inbound stream, including one that replaced another", async (t) => {
  const { watcher: end, stopping } = setUp(t);
  await end.openStream(watched, protocol, stopping);
  const second = await end.openStream(watched, protocol, stopping);
  await new Promise(setImmediate);
  stopping.abort();
  await t.rejects(Array.fromAsync(second.frames()), { code: "unreachable" });
});

t.test("stopping reports no broken stream and closes streams that open later", async (t) => {
  const { sendPing, streams, stopping, broken } = setUp(t);
  await sendPing();
  stopping.abort();
  await new Promise(setImmediate);
  await t.rejects(sendPing(new AbortController().signal), { code: "timed_out" });
  t.strictSame([streams.hasOpenStream(watched), broken], [false, []]);
});
