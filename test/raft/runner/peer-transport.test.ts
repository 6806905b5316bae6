import t, { type Test } from "tap";
import { createPeerTransport, type PeerMessage } from "../../../src/raft/index.ts";
import { encodeRaftFrame, encodeRaftMessage } from "../../../src/raft/message-codec.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { a, b, c, entry, noAbort, recordingLogger, trackOutcome } from "../builders.ts";

const protocol = "/skein/raft/1";

function heartbeat(term: number): PeerMessage {
  return { kind: "heartbeat", term, commitIndex: 0, readContext: 0 };
}

/** Creates a message with an exact encoded size. */
function append(term: number, bytes: number): PeerMessage {
  const withPayload = (size: number): PeerMessage => ({
    kind: "append_request",
    term,
    previous: { index: 0, term: 0 },
    entries: [entry(1, 1, new Uint8Array(size))],
    commitIndex: 0,
  });
  return withPayload(2 * bytes - encodeRaftMessage(withPayload(bytes)).length);
}

/** Starts a sender `a` and a receiver `b`, which records the terms in each frame. */
function start(t: Test, { isListening = true } = {}) {
  const [clock, hub] = [new VirtualClock(), createMemoryNetwork()];
  const { logger, logged } = recordingLogger();
  const network = hub.join(a);
  const openedMs: number[] = [];
  const open = network.openStream.bind(network);
  network.openStream = (...args) => {
    openedMs.push(clock.monotonic());
    return open(...args);
  };
  const sender = createPeerTransport({ network, clock, logger });
  const receiver = createPeerTransport({ network: hub.join(b), clock, logger });
  t.teardown(() => sender[Symbol.asyncDispose]());
  const frames: number[][] = [];
  const listen = () =>
    receiver.onMessages((from, messages) => {
      if (from === a) frames.push(messages.flatMap((each) => ("term" in each ? [each.term] : [])));
    });
  if (isListening) listen();
  const send = async (...messages: PeerMessage[]) => {
    sender.send(b, messages);
    await clock.advance(0);
  };
  return { clock, hub, network, sender, receiver, frames, openedMs, logged, listen, send };
}

t.test("messages arrive in order over one stream", async (t) => {
  const { send, frames, openedMs } = start(t);
  await send(heartbeat(1), heartbeat(2));
  await send(heartbeat(3));
  t.strictSame([frames, openedMs], [[[1, 2], [3]], [0]]);
});

t.test("the queue keeps the newest 2,048 messages and sends them in frames of 1,024", async (t) => {
  const { send, sender, frames } = start(t);
  await send(...Array.from({ length: 2_050 }, (_, term) => heartbeat(term)));
  t.strictSame(
    frames.map((terms) => [terms[0], terms.length]),
    [
      [2, 1_024],
      [1_026, 1_024],
    ],
  );
  t.equal(sender.droppedMessages(), 2);
});

t.test(
  "the queue keeps the newest 16 MiB and sends them in frames within the size limit",
  async (t) => {
    const { send, sender, frames } = start(t);
    const half = 2 * 2 ** 20;
    const sizes = [half, half - 16, half, half - 15, half, half + 39, 2 * half - 8];
    await send(heartbeat(9), ...sizes.map((bytes, at) => append(at + 1, bytes)));
    await send(heartbeat(8));
    t.strictSame([frames, sender.droppedMessages()], [[[1, 2], [3], [4], [5], [6], [7], [8]], 1]);
  },
);

t.test("a broken stream is reopened after the initial backoff each time", async (t) => {
  const { send, network, clock, frames, openedMs } = start(t);
  await send(heartbeat(1));
  for (const term of [2, 3]) {
    network.drop(b);
    await clock.advance(0);
    await send(heartbeat(term));
    await clock.advance(100);
  }
  t.strictSame(
    [frames, openedMs],
    [
      [[1], [2], [3]],
      [0, 50, 150],
    ],
  );
});

t.test("an unreachable peer is retried with backoff and logged once", async (t) => {
  const { send, hub, clock, openedMs, logged } = start(t);
  hub.cut(a, b);
  while (clock.monotonic() < 8_000) {
    await send(heartbeat(1));
    await clock.advance(25);
  }
  t.strictSame(openedMs, [0, 50, 150, 350, 750, 1_550, 3_150, 5_150, 7_150]);
  t.equal(logged("failed").length, 1);
});

t.test(
  "a new connection ends the backoff, and messages from before the failure are dropped",
  async (t) => {
    const { send, sender, hub, clock, frames } = start(t);
    hub.cut(a, b);
    await send(heartbeat(1), heartbeat(2));
    await send(heartbeat(3));
    hub.join(c);
    await clock.advance(0);
    hub.heal(a, b);
    await clock.advance(0);
    t.strictSame([frames, sender.droppedMessages()], [[[3]], 2]);
  },
);

t.test("a stream that is idle for a full minute is closed without logging a failure", async (t) => {
  const { send, clock, openedMs, logged, frames } = start(t);
  for (const pauseMs of [119_999, 60_000, 60_001, 0]) {
    await send(heartbeat(1));
    await clock.advance(pauseMs);
  }
  t.strictSame([openedMs, frames.length, logged("failed")], [[0, 240_000], 4, []]);
});

t.test("before a listener is registered, only each peer's newest stream is kept", async (t) => {
  const { network, clock, listen, frames } = start(t, { isListening: false });
  const open = async (term: number) => {
    const stream = await network.openStream(b, protocol, noAbort);
    await stream.send(encodeRaftFrame([encodeRaftMessage(heartbeat(term))]), noAbort);
    await clock.advance(0);
    return { stream, end: trackOutcome(Array.fromAsync(stream.frames())) };
  };
  const [first, second] = [await open(1), await open(2)];
  listen();
  await clock.advance(0);
  await open(3);
  await second.stream.close();
  t.strictSame([await first.end(), await second.end(), frames], ["unreachable", [], [[2], [3]]]);
});

t.test("a closed transport receives nothing, sends nothing and logs no failure", async (t) => {
  const { send, sender, receiver, frames, logged, openedMs } = start(t);
  await receiver[Symbol.asyncDispose]();
  await send(heartbeat(1));
  await sender[Symbol.asyncDispose]();
  await send(...Array.from({ length: 2_049 }, () => heartbeat(2)));
  t.strictSame([frames, logged("failed"), openedMs, sender.droppedMessages()], [[], [], [0], 0]);
});

t.test("requests and feeds reach their handlers", async (t) => {
  const { sender, receiver } = start(t);
  receiver.onRequest(async (_, body) => body.toReversed());
  receiver.onStream((_, stream) => stream.close());
  t.strictSame(await sender.request(b, Uint8Array.of(1, 2), noAbort), Uint8Array.of(2, 1));
  t.strictSame(await Array.fromAsync((await sender.openStream(b, noAbort)).frames()), []);
});

t.test("a lost connection is reported once, and not after closing", async (t) => {
  const { sender, hub } = start(t);
  const gone: string[] = [];
  sender.onDisconnect((node) => gone.push(node));
  hub.join(c);
  hub.cut(a, c);
  hub.heal(a, c);
  await sender[Symbol.asyncDispose]();
  hub.cut(a, b);
  t.strictSame(gone, [c]);
});

t.test("closing waits for a stream that is being opened", async (t) => {
  const { send, sender, network } = start(t);
  const opening = Promise.withResolvers<never>();
  network.openStream = () => opening.promise;
  await send(heartbeat(1));
  const closed = trackOutcome(sender[Symbol.asyncDispose]());
  t.equal(await closed(), "waiting");
  opening.reject(new Error("cancelled"));
  t.equal(await closed(), undefined);
});
